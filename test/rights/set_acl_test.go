package rights

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/program"

	"golang.org/x/sys/unix"
)

// sh runs a script in a directory with the account's rights.
func (a *account) sh(dir, script string) error {
	cmd := exec.Command("sh", "-ec", `cd "$0"; `+script, dir) // with Dir, the fork would wait for a mount that this process serves
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(a.uid), Gid: uint32(a.gid), Groups: []uint32{uint32(a.also.gid)}}}
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		return fmt.Errorf("%s: %v: %s", script, err, out)
	}
	return nil
}

// mountFor serves a mount at a path that all users can reach.
func (s *site) mountFor(o fuse.Options) (string, *fuse.Mounted) {
	at, err := os.MkdirTemp("", "rights")
	must(s.t, err)
	s.t.Cleanup(func() { os.Remove(at) })
	o.Writable, o.DraftDir = true, s.t.TempDir()
	return at, s.serve(at, o)
}

func TestProgramsKeepACLs(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	_, err := exec.LookPath("setfacl")
	program.Need(t, err)
	defer syscall.Umask(syscall.Umask(0o022))
	users := accounts(t)
	ann, bob, eve := users[0], users[1], users[2]
	s := newSite(t, users)
	for name, o := range map[string]fuse.Options{
		"default": {}, "acl": {ACL: true}, "queued": {LazySync: true, WriteType: client.AsyncThrough}, "xattr": {XAttrs: true},
	} {
		at, _ := s.mountFor(o)
		dir, top := at+"/out/"+name, "/out/"+name+"/"
		must(t, ann.sh(at+"/out", "mkdir "+name+"; cd "+name+"; mkdir d; echo one > f; setfacl -m u:sys:- f; setfacl -m u:sys:-,d:g:sys:- d"))
		must(t, s.run("", "setfacl", "-m", "user:of-another-host:---,group:54321:---", top+"f"))
		want := s.stat(top + "f")
		if len(want.ACL) != 7 || want.Mode != 0o644 {
			t.Fatalf("%s: setfacl gives %o %v", name, want.Mode, want.ACL)
		}
		must(t, ann.sh(dir, `sed -i s/one/two/ f; cp -a f copy; cp -a d d2
			mkdir new; exec 3> new/draft; echo two >&3; getfacl f | setfacl --set-file=- new/draft; echo more >&3; mv new/draft renamed; exec 3>&-; sync renamed`))
		for _, f := range []string{"f", "copy", "renamed"} {
			if is := s.stat(top + f); is.Mode != want.Mode || !slices.Equal(is.ACL, want.ACL) {
				t.Errorf("%s: %s has %o %v, want %v", name, f, is.Mode, is.ACL, want.ACL)
			}
			if err := eve.in(dir, func() error { return openAndClose(f, unix.O_RDONLY) }); !errors.Is(err, syscall.EACCES) {
				t.Errorf("%s: the user who is denied %s gets %v", name, f, err)
			}
			must(t, bob.sh(dir, "grep -q two "+f))
		}
		if d, is := s.stat(top+"d"), s.stat(top+"d2"); len(d.DefaultACL) == 0 || !slices.Equal(is.DefaultACL, d.DefaultACL) || !slices.Equal(is.ACL, d.ACL) {
			t.Errorf("%s: the copy of a directory has %v and %v, want %v and %v", name, is.ACL, is.DefaultACL, d.ACL, d.DefaultACL)
		}
		remove := func() error { return unix.Removexattr("f", "system.posix_acl_access") }
		if err := bob.in(dir, remove); !errors.Is(err, syscall.EPERM) {
			t.Errorf("%s: another user removes a list: %v", name, err)
		}
		must(t, ann.in(dir, remove))
		must(t, eve.sh(dir, "grep -q two f"))
		must(t, ann.sh(dir, `setfacl -k d; setfacl -b copy; stat f > /dev/null; setfacl --set u::rw,g::r,o::- f; test $(stat -c %a f) = 640; sync f
			setfacl -m u:bin:r,o::- copy; test $(stat -c %a copy) = 640; setfacl -b copy`))
		if f, c, d := s.stat(top+"f"), s.stat(top+"copy"), s.stat(top+"d"); f.Mode != 0o640 || len(f.ACL)+len(c.ACL)+len(d.DefaultACL) > 0 || len(d.ACL) == 0 {
			t.Errorf("%s: after removals: %o %v, %v, %v %v", name, f.Mode, f.ACL, c.ACL, d.ACL, d.DefaultACL)
		}
	}
}

// The kernel does not ask for attributes before each write, and the mount clears set-id bits in its place.
func TestWritesClearSetuidWithoutQuestions(t *testing.T) {
	need.Root(t)
	need.Mount(t)
	users := accounts(t)
	s := newSite(t, users)
	at, m := s.mountFor(fuse.Options{})
	must(t, users[0].sh(at+"/out", "dd if=/dev/zero of=f bs=1 count=100 status=none"))
	if asked := maps.Collect(m.Latencies())["getxattr"].Count; asked > 10 {
		t.Errorf("%d GETXATTR for 100 writes", asked)
	}
	for _, change := range []string{"echo x 1<> f", "echo x >> f", ": > f", "truncate -s 1 f", "fallocate -l 9 f", "chgrp bin f"} {
		must(t, users[0].sh(at+"/out", "chmod 6755 f; "+change))
		if mode := s.stat("/out/f").Mode; mode != 0o755 {
			t.Errorf("%s leaves the mode %o", change, mode)
		}
	}
	must(t, users[0].sh(at+"/out", "chmod 6755 f; touch f; mv f g"))
	must(t, os.WriteFile(at+"/out/g", []byte("by root"), 0))
	if mode := s.stat("/out/g").Mode; mode != 0o6755 {
		t.Errorf("touch, mv and a write by root leave the mode %o", mode)
	}
}
