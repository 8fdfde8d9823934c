package mount

import (
	"io/fs"
	"net"
	"os"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"

	"golang.org/x/sys/unix"
)

// Pipes and sockets work among the programs of one host, and another one sees what they are. Modes keep their special bits.
func TestSpecialFiles(t *testing.T) {
	need.Root(t) // for chown
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 1 << 20, Quota: 64 << 20})
	dir, other := writable(t, c), writable(t, c)
	if err := unix.Mkfifo(dir+"/pipe", 0o640); err != nil {
		t.Fatal(err)
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: dir + "/socket", Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if err := os.Mkdir(dir+"/shared", 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir+"/shared", 0o775|fs.ModeSetgid|fs.ModeSticky); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(dir+"/shared", -1, 12345); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir+"/shared/own", 0o750); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]struct {
		mode fs.FileMode
		gid  uint32
	}{
		"/pipe":       {fs.ModeNamedPipe | 0o640, 0},
		"/shared":     {fs.ModeDir | fs.ModeSetgid | fs.ModeSticky | 0o775, 12345},
		"/shared/own": {fs.ModeDir | fs.ModeSetgid | 0o750, 12345},
	} {
		for _, root := range []string{dir, other} {
			info, err := os.Lstat(root + name)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			} else if info.Mode() != want.mode || info.Sys().(*syscall.Stat_t).Gid != want.gid {
				t.Errorf("%s%s: %s of group %d, want %s of %d", root, name, info.Mode(), info.Sys().(*syscall.Stat_t).Gid, want.mode, want.gid)
			}
		}
	}
	if info, err := os.Lstat(other + "/socket"); err != nil || info.Mode().Type() != fs.ModeSocket {
		t.Errorf("a socket: %v, %v", info, err)
	}
	conn, err := net.Dial("unix", dir+"/socket")
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(dir+"/pipe", []byte("through it"), 0) }()
	if b, err := os.ReadFile(dir + "/pipe"); err != nil || string(b) != "through it" {
		t.Errorf("a pipe gives %q, %v", b, err)
	}
	if err := <-written; err != nil {
		t.Error(err)
	}
}

// A folder gets symbolic links, but not what stands for a pipe. Nor is a link of ours that leads nowhere reported as missing.
func TestFolderGetsNoSpecialFiles(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	dir := h.dirs[0] + "/"
	check(t, os.WriteFile(dir+"replaced", nil, 0o644), h.flush(t.Context(), "/"), os.Symlink("nowhere", dir+"link"), unix.Mkfifo(dir+"pipe", 0o640))
	check(t, os.Link(dir+"pipe", dir+"twin"), unix.Mkfifo(dir+"other", 0o640), os.Rename(dir+"other", dir+"replaced"), h.flush(t.Context(), "/"))
	if names, err := os.ReadDir(h.Root); err != nil || len(names) != 1 || names[0].Name() != "link" {
		t.Errorf("the folder has %v; %v", names, err)
	}
	for _, err := range h.admin.List(t.Context(), "/", client.StatOptions{Sync: true}) {
		check(t, err)
	}
	if names, err := os.ReadDir(h.dirs[1]); err != nil || len(names) != 4 {
		t.Errorf("the other host has %v; %v", names, err)
	}
	if omitted := stat(t, h.admin, "/").Omitted(); omitted != "" {
		t.Errorf("the directory says: %s", omitted)
	}
}

// What one mount sets as an attribute, another one gives.
func TestAttributesOfUsers(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 1 << 20, Quota: 64 << 20})
	show := func() string {
		dir, _ := showAs(t, c.Client(), fuse.Options{Writable: true, XAttrs: true, UID: -1, GID: -1})
		return dir
	}
	dir, other := show(), show()
	if err := os.WriteFile(dir+"/f", []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	for what, c := range map[string]struct{ got, want error }{
		"one that is not there": {unix.Setxattr(dir+"/f", "user.label", []byte("cat"), unix.XATTR_REPLACE), unix.ENODATA},
		"one of the mount":      {unix.Setxattr(dir+"/f", "user.goosefs.id", []byte("1"), 0), unix.EPERM},
		"one of the masters":    {unix.Setxattr(dir, "user.innerWriteType", []byte("x"), 0), unix.EPERM},
	} {
		if c.got != c.want {
			t.Errorf("%s: %v, want %v", what, c.got, c.want)
		}
	}
	if err := unix.Setxattr(dir+"/f", "user.label", []byte("cat"), unix.XATTR_CREATE); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/f", []byte("another version"), 0o644); err != nil {
		t.Fatal(err)
	}
	value := make([]byte, 10)
	if n, err := unix.Getxattr(other+"/f", "user.label", value); err != nil || string(value[:n]) != "cat" {
		t.Errorf("another mount has %q, %v", value[:max(n, 0)], err)
	}
	if err := unix.Removexattr(other+"/f", "user.label"); err != nil {
		t.Error(err)
	}
	if _, err := unix.Getxattr(dir+"/f", "user.label", value); err != unix.ENODATA {
		t.Errorf("it was removed: %v", err)
	}
}
