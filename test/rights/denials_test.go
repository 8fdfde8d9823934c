package rights

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

// A mount without the option acl refuses exactly those whom a list denies, also when its kernel has cached all that they ask for.
func TestMountObeysDenials(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	users := accounts(t)
	eve, bob := users[0], users[2] // only eve is in the group bin
	s, readOnly, noOpen := newSite(t, users), t.TempDir(), t.TempDir()
	s.serve(readOnly, fuse.Options{})
	s.serve(noOpen, fuse.Options{NoOpen: true})
	ctx := t.Context()
	must(t, s.admin.Mkdir(ctx, "/d/sub", client.MkdirOptions{Recursive: true}))
	for _, p := range []string{"/d/f", "/d/sub/f", "/out/f"} {
		s.put(p)
	}
	must(t, s.admin.SetAttributes(ctx, "/d", client.Attributes{Mode: new(uint32(0o777)), Recursive: true}))

	read := func(p string) func() error { return func() error { return openAndClose(p, unix.O_RDONLY) } }
	list := func() error { _, err := os.ReadDir("d"); return err }
	expect := func(what, mount string, do func() error) {
		t.Helper()
		if err := eve.in(mount, do); !errors.Is(err, syscall.EACCES) {
			t.Errorf("%s: the user who is denied gets %v", what, err)
		}
		if err := bob.in(mount, do); err != nil {
			t.Errorf("%s: another user gets %v", what, err)
		}
	}
	for _, c := range []struct {
		path, rights string
		do           func() error
		changes      bool
	}{
		{"/d", "---", read("d/sub/f"), false},
		{"/d", "rw-", func() error { _, err := os.Stat("d/f"); return err }, false},
		{"/d", "-wx", list, false},
		{"/d/f", "-wx", read("d/f"), false},
		{"/d/f", "r-x", func() error { return openAndClose("d/f", unix.O_WRONLY) }, true},
		{"/d/f", "r-x", func() error { return unix.Truncate("d/f", 0) }, true},
		{"/d/f", "r-x", func() error { return unix.UtimesNano("d/f", nil) }, true},
		{"/d", "r-x", func() error { return errors.Join(unix.Mkdir("d/new", 0o777), unix.Rmdir("d/new")) }, true},
		{"/d", "r-x", func() error { return errors.Join(unix.Symlink("f", "d/new"), unix.Unlink("d/new")) }, true},
		{"/d", "r-x", func() error { return errors.Join(unix.Rename("out/f", "d/new"), unix.Rename("d/new", "out/f")) }, true},
	} {
		mounts := []string{s.plain, readOnly, noOpen}
		if c.changes {
			mounts = mounts[:1]
		}
		for _, subject := range []string{"user:daemon", "group:bin"} {
			for _, mount := range mounts {
				must(t, eve.in(mount, c.do))
			}
			must(t, s.run("", "setfacl", "-m", subject+":"+c.rights, c.path))
			for i, mount := range mounts {
				what := fmt.Sprintf("%s:%s on %s, mount %d", subject, c.rights, c.path, i)
				expect(what, mount, c.do)
				must(t, bob.in(mount, list)) // which gives the kernel attributes, too
				expect(what+", again", mount, c.do)
			}
			must(t, s.run("", "setfacl", "-b", c.path))
		}
	}

	must(t, s.run("", "setfacl", "-m", "default:user:daemon:---", "/d"))
	must(t, errors.Join(os.WriteFile(s.plain+"/d/inherits", nil, 0o666), os.MkdirAll(s.plain+"/d/below/too", 0o777)))
	for _, mount := range []string{s.plain, readOnly, noOpen} {
		expect("an inherited list of a file", mount, read("d/inherits"))
		expect("an inherited list of a directory", mount, read("d/below/too"))
	}

	cat := exec.Command("cat", s.plain+"/d/inherits")
	cat.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER}
	if out, err := cat.CombinedOutput(); err == nil {
		t.Errorf("a caller in another user namespace, who may be anybody, reads %q", out)
	}
}

// Files without a list that denies cost another user no request about permissions.
func TestOtherFilesCostNoChecks(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	const files = 40
	users, at := accounts(t), t.TempDir()
	s := newSite(t, users)
	for i := range files {
		s.put(fmt.Sprint("/out/", i))
	}
	m := s.serve(at, fuse.Options{})
	for i := range files {
		must(t, users[0].in(at, func() error { return openAndClose(fmt.Sprint("out/", i), unix.O_RDONLY) }))
	}
	if took := maps.Collect(m.Latencies()); took["getxattr"].Count+took["getattr"].Count >= files {
		t.Errorf("%d GETXATTR and %d GETATTR for %d files", took["getxattr"].Count, took["getattr"].Count, files)
	}
}
