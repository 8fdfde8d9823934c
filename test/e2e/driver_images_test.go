package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/proc"
	"goosefs/test/wait"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
)

// TestDriverImages has pods read a snapshot from its image, and through FUSE where that would not be right.
func TestDriverImages(t *testing.T) {
	needDriver(t)
	root, home := publicDir(t), publicDir(t)
	write := func(text string) {
		must(t, os.MkdirAll(root+"/set/part", 0o755))
		for _, name := range []string{"a", "part/b", "part/c"} {
			must(t, os.WriteFile(filepath.Join(root, "set", name), []byte(strings.Repeat(text+name, 100_000)), 0o644))
		}
	}
	write("first")
	must(t, os.Mkdir(root+"/empty", 0o755))
	n := newDriverNode(t, root, home)
	driver, server := n.drive(), n.serve()
	shows := func(volume, kind string, attributes map[string]string) proc.Mount {
		t.Helper()
		must(t, n.publish(volume, attributes))
		at, _, err := proc.MountAt(n.target(volume))
		if err != nil || at.Type != kind || !at.ReadOnly {
			t.Fatalf("%s is %+v, %v; want %s\n%s", volume, at, err, kind, driver.Out)
		}
		return at
	}
	reads := func(volume, name, text string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(n.target(volume), name)); string(got) != strings.Repeat(text, 100_000) {
			t.Errorf("%s of %s has %d bytes, %.20q, %v", name, volume, len(got), got, err)
		}
	}
	v1 := map[string]string{"snapshot": "v1"}

	n.command("snapshot", "create", "/set", "v1")
	shows("before", fuse.Type, v1)
	n.command("snapshot", "image", "--load", "v1")
	write("second")
	one := shows("one", "erofs", v1)
	if again, other := shows("one", "erofs", v1), shows("other", "erofs", v1); again.Dev != one.Dev || other.Dev != one.Dev {
		t.Errorf("pods do not share the image's pages: %s, %s and %s", one.Dev, again.Dev, other.Dev)
	}
	reads("one", "a", "firsta")
	shows("folder", fuse.Type, map[string]string{"snapshot": "v1", "path": "part"})
	if _, err := n.client.NodeGetVolumeStats(t.Context(), &spec.NodeGetVolumeStatsRequest{VolumeId: "default-data", VolumePath: n.target("one")}); err != nil {
		t.Errorf("how full an image is: %v", err)
	}

	t.Log("server and driver are replaced while only an image is in use")
	n.unpublish("before", "folder", "other")
	server.Signal(syscall.SIGTERM)
	server.Wait(t)
	driver.Await(t, "a mount waits for its next server")
	server = n.serve()
	reads("one", "part/b", "firstpart/b")
	driver.Signal(syscall.SIGKILL)
	driver.Wait(t)
	driver = n.drive("--no-images")
	reads("one", "part/c", "firstpart/c")
	shows("refused", fuse.Type, v1)
	driver.Signal(syscall.SIGTERM)
	driver.Wait(t)
	driver = n.drive()
	n.unpublish("one", "refused")
	wait.Until(t, "the loop device is free", func() bool { return !strings.Contains(backingFile(one.Source), "/.frozen/v1@") })

	t.Log("the image of an earlier snapshot of the name is left")
	n.command("fs", "unmount", "/.snapshots/v1")
	n.command("snapshot", "create", "--sync", "/set", "v1")
	shows("replaced", fuse.Type, v1)
	reads("replaced", "a", "seconda")
	n.command("snapshot", "image", "v1")
	shows("new", "erofs", v1)
	reads("new", "a", "seconda")

	n.command("snapshot", "create", "--image", "/empty", "v2")
	shows("empty", "erofs", map[string]string{"snapshot": "v2"})
	n.unpublish("replaced", "new", "empty")

	t.Log("the image is none")
	states, _ := filepath.Glob(n.point() + "/.frozen/v2@*")
	image := strings.TrimPrefix(states[0], n.point()) + "/metadata"
	n.command("fs", "rm", "--goosefsOnly", image)
	n.command("fs", "-Dgoosefs.user.file.writetype.default=MUST_CACHE", "copyFromLocal", root+"/set/a", image)
	shows("damaged", fuse.Type, map[string]string{"snapshot": "v2"})
	driver.Await(t, "its image cannot be mounted")
	n.unpublish("damaged")
	server.Signal(syscall.SIGTERM) // it would wait for a driver
	server.Wait(t)
}

func backingFile(device string) string {
	text, _ := os.ReadFile("/sys/block/" + filepath.Base(device) + "/loop/backing_file")
	return string(text)
}

// command runs one against the node's cluster.
func (n *driverNode) command(group string, args ...string) {
	n.t.Helper()
	cmd := exec.Command(executable(n.t), append([]string{group, "-Dgoosefs.master.rpc.addresses=" + n.masters}, args...)...)
	cmd.Env = environment("GOOSEFS_CONF_DIR=" + n.home)
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("%s %s: %v\n%s", group, args, err, out)
	}
}
