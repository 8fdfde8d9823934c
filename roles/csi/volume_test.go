package csi

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/manifest"
	"goosefs/internal/proc"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestVolumeOf(t *testing.T) {
	pod := map[string]string{"csi.storage.k8s.io/ephemeral": "true", "csi.storage.k8s.io/pod.namespace": "mine"}
	for _, c := range []struct {
		name  string
		about map[string]string
		flags []string
		want  volume // none: it is refused
	}{
		{"a claim", map[string]string{"dataset": "hbase", "namespace": "default"}, nil, volume{mount: "default/hbase", path: "/"}},
		{"a folder", map[string]string{"dataset": "hbase", "namespace": "default", "path": "a/../../b/"}, []string{"ro"}, volume{mount: "default/hbase", path: "/b", readOnly: true}},
		{"a reference", map[string]string{"dataset": "hbase", "namespace": "default", "reference": "other/ref"}, nil,
			volume{mount: "default/hbase", path: "/", readOnly: true, needsReadOnlyMount: true}},
		{"described in a pod", map[string]string{"dataset": "hbase"}, nil, volume{mount: "mine/hbase", path: "/"}},
		{"of another namespace, described in a pod", map[string]string{"dataset": "hbase", "namespace": "other"}, nil, volume{mount: "mine/hbase", path: "/"}},
		{"a snapshot", map[string]string{"dataset": "hbase", "snapshot": "v3"}, nil, volume{mount: "mine/hbase", path: "/.snapshots/v3", snapshot: "v3", readOnly: true}},
		{"a folder of a snapshot", map[string]string{"dataset": "hbase", "snapshot": "v3", "path": "../../a"}, nil, volume{mount: "mine/hbase", path: "/.snapshots/v3/a", readOnly: true}},
		{"a snapshot that leads elsewhere", map[string]string{"dataset": "hbase", "namespace": "default", "snapshot": ".."}, nil, volume{}},
		{"a snapshot without a name", map[string]string{"dataset": "hbase", "namespace": "default", "snapshot": ""}, nil, volume{}},
		{"a bucket", map[string]string{"bucketName": "lake"}, []string{"read-only"}, volume{mount: "system/bucket-v-cda6e17965", path: "/", readOnly: true}},
		{"a bucket with a wrong option", map[string]string{"bucketName": "lake"}, []string{"regoin north"}, volume{}},
		{"a bucket, described in a pod", map[string]string{"bucketName": "lake", "csi.storage.k8s.io/ephemeral": "true"}, nil, volume{}},
		{"without a dataset", map[string]string{"namespace": "default"}, nil, volume{}},
		{"without a namespace", map[string]string{"dataset": "hbase"}, nil, volume{}},
		{"leading elsewhere", map[string]string{"dataset": "../../etc", "namespace": "default"}, nil, volume{}},
		{"leading to the driver", map[string]string{"dataset": "x", "namespace": ".driver"}, nil, volume{}},
	} {
		if c.want.mount == "mine/hbase" {
			for name, value := range pod {
				c.about[name] = value
			}
		}
		got, err := volumeOf(&spec.NodePublishVolumeRequest{VolumeId: "v", TargetPath: "/t", VolumeContext: c.about, VolumeCapability: &spec.VolumeCapability{
			AccessType: &spec.VolumeCapability_Mount{Mount: &spec.VolumeCapability_MountVolume{MountFlags: c.flags}},
		}}, "system")
		if got != c.want && err == nil || (c.want == volume{}) != (status.Code(err) == codes.InvalidArgument) {
			t.Errorf("%s: %+v, %v; want %+v", c.name, got, err, c.want)
		}
	}
}

func TestReferenceToWritableMountIsRefused(t *testing.T) {
	d := &Driver{mounts: newMounts(t.TempDir(), false, nil)}
	d.mounts.all["default/hbase"] = &mount{point: "/proc", serves: true} // a mount that is not read-only
	_, err := d.NodePublishVolume(t.Context(), &spec.NodePublishVolumeRequest{
		VolumeId: "v", TargetPath: "/missing/target", VolumeCapability: &spec.VolumeCapability{},
		VolumeContext: map[string]string{"dataset": "hbase", "namespace": "default", "reference": "other/ref"},
	})
	if status.Code(err) != codes.FailedPrecondition {
		t.Errorf("got %v", err)
	}
}

func TestUsersOf(t *testing.T) {
	all := []proc.Mount{
		{Dev: "0:7", Point: "/run/goosefs/default/hbase/goosefs-fuse", Type: fuse.Type},
		{Dev: "0:8", Point: "/run/goosefs/default/other/goosefs-fuse", Type: fuse.Type},
		{Dev: "0:7", Point: "/var/lib/kubelet/pods/1/mount", Type: fuse.Type},
		{Dev: "0:8", Point: "/var/lib/kubelet/pods/2/mount", Type: fuse.Type},
	}
	if got := usersOf(all[0].Point, all); !slices.Equal(got, []string{all[2].Point}) {
		t.Errorf("%q", got)
	}
	if got := usersOf("/run/goosefs/default/none/goosefs-fuse", all); len(got) > 0 {
		t.Errorf("what is not mounted has users: %q", got)
	}
}

// A grant is for one volume and some pods, whatever handle another volume has.
func TestGrants(t *testing.T) {
	d := &Driver{Options: Options{Namespace: "system", Grants: filepath.Join(t.TempDir(), "annotations")}}
	grant := manifest.VolumeGrant{Dataset: "bucket-lake", Pods: []string{"two", "one"}}
	if err := os.WriteFile(d.Grants, fmt.Appendf(nil, "other=%q\n%s=%q", "x one", manifest.VolumeGrantKey("lake"), grant), 0o644); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct{ volume, pod, want string }{
		{"lake", "one", "system/bucket-lake"}, {"lake", "two", "system/bucket-lake"}, {"lake", "three", ""}, {"lake", "", ""}, {"lake", "bucket-lake", ""}, {"copy", "one", ""},
	} {
		mount, err := d.awaitGrant(ended, &spec.NodePublishVolumeRequest{
			VolumeId: "lake", TargetPath: "/pods/x/volumes/kubernetes.io~csi/" + c.volume + "/mount", VolumeContext: map[string]string{"csi.storage.k8s.io/pod.uid": c.pod},
		})
		if mount != c.want || c.want == "" && !strings.Contains(fmt.Sprint(err), "has not accepted the volume "+c.volume) {
			t.Errorf("%+v: %q, %v", c, mount, err)
		}
	}
}

// The kubelet keeps the options that a volume had when its pod came.
func TestStaleOptionWaitsForTheGrant(t *testing.T) {
	d := &Driver{Options: Options{Namespace: "system", Grants: os.DevNull}}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := d.NodePublishVolume(ended, &spec.NodePublishVolumeRequest{
		VolumeId: "lake", TargetPath: "/lake/mount", VolumeContext: map[string]string{"bucketName": "lake"},
		VolumeCapability: &spec.VolumeCapability{AccessType: &spec.VolumeCapability_Mount{Mount: &spec.VolumeCapability_MountVolume{MountFlags: []string{"uidd=1"}}}},
	})
	if !strings.Contains(fmt.Sprint(err), "has not accepted the volume lake") {
		t.Error(err)
	}
}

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
