package csi

import (
	"path/filepath"
	"slices"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
)

// A group may write for as long as one of its pods has the volume.
func TestGroupsComeAndGo(t *testing.T) {
	mounts := filepath.Join(t.TempDir(), "mounts[1]")
	point, other := filepath.Join(mounts, "ns/d", mountFolder), filepath.Join(mounts, "ns/e", mountFolder)
	for target, group := range map[string]string{"/a": "2000", "/b": "2000", "/c": "3000"} {
		if err := noteGroup(point, target, group); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		ends string
		left []uint32
	}{{"/unknown", []uint32{2000, 3000}}, {"/a", []uint32{2000, 3000}}, {"/c", []uint32{2000}}, {"/b", nil}} {
		if err := forgetGroup(mounts, step.ends); err != nil || !slices.Equal(WriterGroups(point), step.left) || WriterGroups(other) != nil {
			t.Errorf("after %s: %v, %v", step.ends, WriterGroups(point), err)
		}
	}
}

func TestGroupOfVolume(t *testing.T) {
	for _, c := range []struct {
		group, want       string
		readOnly, refused bool
	}{{group: "2000", want: "2000"}, {group: "2000", readOnly: true}, {group: "../x", refused: true}} {
		v, err := volumeOf(&spec.NodePublishVolumeRequest{
			VolumeId: "v", TargetPath: "/t", Readonly: c.readOnly, VolumeContext: map[string]string{"dataset": "d", "namespace": "ns"},
			VolumeCapability: &spec.VolumeCapability{AccessType: &spec.VolumeCapability_Mount{Mount: &spec.VolumeCapability_MountVolume{VolumeMountGroup: c.group}}},
		}, "")
		if v.group != c.want || (err != nil) != c.refused {
			t.Errorf("%+v: %+v, %v", c, v, err)
		}
	}
}
