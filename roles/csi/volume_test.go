package csi

import (
	"slices"
	"testing"

	"goosefs/fuse"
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
