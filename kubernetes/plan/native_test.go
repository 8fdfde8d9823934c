package plan

import (
	"testing"

	"goosefs/manifest"
)

func TestNativeOf(t *testing.T) {
	named, native := NativeOf([]manifest.Mount{
		{MountPoint: "https://example.org/", Name: "web"}, {MountPoint: "pvc://models/a/b", Name: "models", ReadOnly: true},
		{MountPoint: "pvc://models", Name: "all"}, {MountPoint: "local:///srv/data/", Path: "/x/y"},
	})
	for i, want := range []string{"https://example.org/", "file:///underFSStorage/models/a/b", "file:///underFSStorage/all", "file:///underFSStorage/x/y"} {
		if named[i].MountPoint != want {
			t.Errorf("got %s, want %s", named[i].MountPoint, want)
		}
	}
	if len(native.Volumes) != 2 || native.Volumes[0].PersistentVolumeClaim.ClaimName != "models" || native.Volumes[1].HostPath.Path != "/srv/data" || native.Mounts[0].MountPath != "/underFSStorage/models" {
		t.Errorf("got %+v", native)
	}
}
