package e2e_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

// This much of the driver works on every kernel.
func TestVolumesOfPods(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	root := publicDir(t)
	must(t, os.Mkdir(root+"/dir", 0o755))
	n := newDriverNode(t, root, publicDir(t))

	// node is a peer of the driver's folder, as a host's is of that in the driver's container.
	pods, node := n.target(""), t.TempDir()
	for _, at := range []string{pods, node} {
		must(t, unix.Mount(pods, at, "", unix.MS_BIND, ""))
		t.Cleanup(func() { unix.Unmount(at, unix.MNT_DETACH) })
		must(t, unix.Mount("", at, "", unix.MS_SHARED, ""))
	}
	n.drive()
	server := n.serve()
	must(t, n.publish("all", nil))
	must(t, os.WriteFile(node+"/all/dir/file", []byte("written"), 0o644))
	must(t, os.Symlink("/dir/file", node+"/all/link"))
	server.Stop(t)
	n.serve()
	for path, file := range map[string]string{"dir": "/part/file", "link": "/part"} {
		must(t, n.publish("part", map[string]string{"path": path}))
		if got, err := os.ReadFile(node + file); string(got) != "written" {
			t.Errorf("the volume of %s has %q: %v", path, got, err)
		}
		if err := os.WriteFile(node+file, nil, 0o644); !errors.Is(err, syscall.EROFS) {
			t.Errorf("a write to the read-only volume of %s: %v", path, err)
		}
		n.unpublish("part")
	}
	n.unpublish("all")
	if left, err := os.ReadDir(pods); err != nil || len(left) > 0 {
		t.Errorf("%v are left: %v", left, err)
	}
}
