package csi

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/manifest"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
)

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
