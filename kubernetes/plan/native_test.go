package plan

import (
	"strings"
	"testing"

	"goosefs/internal/manifest"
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

// No mount point is made in a read-only source.
func TestNativeBelowAnother(t *testing.T) {
	_, native := NativeOf([]manifest.Mount{{MountPoint: "pvc://all", Path: "/", ReadOnly: true}, {MountPoint: "pvc://more", Name: "more", Shared: true}})
	if outer, inner := native.Mounts[0].MountPath, native.Mounts[1].MountPath; outer != nativeFolder || strings.HasPrefix(inner, outer+"/") {
		t.Errorf("%s and %s", outer, inner)
	}
}
