package mount

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// linkedFolder is a source in which an experiment links to a dataset.
type linkedFolder struct {
	hosts
	t            *testing.T
	folder, path string
}

func newLinkedFolder(t *testing.T, h hosts, path string, o client.MountOptions) linkedFolder {
	d := t.TempDir()
	check(t, os.MkdirAll(d+"/data/sub/empty", 0o755), os.Mkdir(d+"/exp", 0o755))
	for _, name := range []string{"data/train", "data/sub/test", "exp/own"} {
		check(t, os.WriteFile(d+"/"+name, []byte(name), 0o644))
	}
	check(t, os.Symlink("../data", d+"/exp/data"), os.Symlink(d+"/data/sub", d+"/exp/abs"), os.Symlink("abs/../train", d+"/exp/file"))
	check(t, h.admin.Mount(t.Context(), path, d, o))
	s := linkedFolder{h, t, d, path}
	s.sh(`[ "$(cat exp/data/train exp/abs/test exp/file)" = data/traindata/sub/testdata/train ]`)
	for _, name := range []string{"data/train", "abs/test", "file"} {
		if info := stat(t, h.admin, path+"/exp/"+name); info.Symlink != "" || info.Length < 10 {
			t.Fatalf("a client cannot read %+v", info)
		}
	}
	return s
}

func (s linkedFolder) sh(script string) {
	s.t.Helper()
	if out, err := exec.Command("sh", "-ec", `cd "$0"; `+script, s.dirs[0]+s.path).CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (s linkedFolder) wantGone(name string) {
	s.t.Helper()
	wait.Until(s.t, name+" is gone", func() bool {
		check(s.t, s.flush(s.t.Context(), s.path))
		_, err := os.Lstat(s.folder + "/" + name)
		return errors.Is(err, fs.ErrNotExist)
	})
}

func (s linkedFolder) refuses(errs ...error) {
	s.t.Helper()
	for i, err := range errs {
		if !errors.Is(err, syscall.EPERM) {
			s.t.Errorf("call %d: %v, want EPERM", i, err)
		}
	}
}

// sparesData checks that a change leaves the dataset as it was.
func (s linkedFolder) sparesData(change func(linkedFolder)) {
	s.t.Helper()
	before := tree(s.t, s.folder+"/data")
	change(s)
	check(s.t, s.flush(s.t.Context(), s.path))
	if after := tree(s.t, s.folder+"/data"); !slices.Equal(before, after) {
		s.t.Errorf("the dataset was %q, and is %q", before, after)
	}
}

func TestNoRecursiveChangeFollowsALink(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, TTLEvery: 50 * time.Millisecond})
	ctx, f, private := t.Context(), h.admin, client.Attributes{Mode: new(uint32(0o700)), Recursive: true}
	removal := func(name string, o client.RemoveOptions) func(linkedFolder) {
		return func(s linkedFolder) {
			check(s.t, f.Remove(ctx, s.path+"/"+name, o))
			s.wantGone(name)
		}
	}
	for name, change := range map[string]func(linkedFolder){
		"rm":         func(s linkedFolder) { s.sh("rm -r exp"); s.wantGone("exp") },
		"mv":         func(s linkedFolder) { s.sh("mv exp " + s.t.TempDir()); s.wantGone("exp") },
		"attributes": func(s linkedFolder) { s.sh("chmod -R go= exp; chown -R $(id -u) exp; touch -h exp/*") },
		"names": func(s linkedFolder) {
			s.sh(`cp -al exp twin; mv exp/data exp/moved; ln -sfn ../data exp/abs; cmp exp/abs/train exp/moved/train; cmp twin/file data/train`)
			s.wantGone("exp/data")
		},
		"tree":      removal("exp", client.RemoveOptions{Recursive: true}),
		"unchecked": removal("exp", client.RemoveOptions{Recursive: true, Unchecked: true}),
		"link":      removal("exp/data", client.RemoveOptions{Recursive: true}),
		"mode": func(s linkedFolder) {
			check(s.t, f.SetAttributes(ctx, s.path+"/exp", private))
			s.refuses(f.SetAttributes(ctx, s.path+"/exp/data", private))
		},
		"walker": func(s linkedFolder) {
			behind := s.path + "/exp/data/train"
			s.refuses(f.Remove(ctx, behind, client.RemoveOptions{Recursive: true}), f.Rename(ctx, behind, s.path+"/out"), f.Chmod(ctx, behind, 0o600),
				f.Chmod(ctx, s.path+"/exp/file", 0o600), f.DeleteObject(ctx, &clusterpb.DeleteObjectRequest{Path: behind}))
		},
		"job": func(s linkedFolder) {
			_, err := f.StartCopy(ctx, s.path+"/exp", "/elsewhere", client.CopyOptions{Move: true})
			check(s.t, err)
			s.wantGone("exp")
			if target, err := os.Readlink(h.Root + "/elsewhere/abs"); target != "../data/sub" {
				s.t.Errorf("the moved link leads to %q: %v", target, err)
			}
		},
		"expiry": func(s linkedFolder) {
			stat(s.t, f, s.path+"/exp/own")
			check(s.t, f.ChangeSettings(ctx, s.path+"/exp", client.SettingsChange{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}))
			s.wantGone("exp/own")
		},
		"subtree": func(s linkedFolder) { // the links leave the mount
			dir, _ := showAs(s.t, h.Client(), fuse.Options{Root: s.path + "/exp", Writable: true, UID: -1, GID: -1, DraftDir: s.t.TempDir()})
			wantContent(s.t, dir+"/data/train", []byte("data/train"))
			s.refuses(os.Remove(dir + "/data/train"))
		},
		"reader": func(s linkedFolder) {
			dir, _ := showAs(s.t, h.Client(), fuse.Options{UID: -1, GID: -1})
			open, err := os.Open(dir + s.path + "/exp/data/train")
			check(s.t, err)
			defer open.Close()
			removal("exp", client.RemoveOptions{Recursive: true})(s)
		},
	} {
		t.Run(name, func(t *testing.T) { newLinkedFolder(t, h, "/"+name, client.MountOptions{}).sparesData(change) })
	}
}

// Like an earlier release, a read-only source leaves links in the namespace that look like directories.
func TestNoChangeFollowsAnUnknownLink(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	ctx, f := t.Context(), h.admin
	for name, change := range map[string]func(linkedFolder){
		"rm":    func(s linkedFolder) { s.sh("rm -r exp || true") },
		"chmod": func(s linkedFolder) { s.sh("chmod -R go= exp || true") },
		"tree":  func(s linkedFolder) { check(s.t, f.Remove(ctx, s.path+"/exp", client.RemoveOptions{Recursive: true})) },
		"link": func(s linkedFolder) {
			check(s.t, f.Remove(ctx, s.path+"/exp/data", client.RemoveOptions{Recursive: true}))
		},
		"move": func(s linkedFolder) {
			_ = f.Rename(ctx, s.path+"/exp/data/train", s.path+"/out")
			wait.Until(s.t, "the link is known", func() bool { return stat(s.t, f, s.path+"/exp/data").FollowedLink == "../data" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLinkedFolder(t, h, "/"+name, client.MountOptions{ReadOnly: true})
			s.sh("ls -R >/dev/null")
			check(t, f.UpdateMount(ctx, s.path, client.MountOptions{}))
			s.sparesData(change)
		})
	}
}

func TestNamedPathsLeadThroughLinks(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	s, ctx, f := newLinkedFolder(t, h, "/s", client.MountOptions{}), t.Context(), h.admin
	check(t, f.Rename(ctx, "/s/exp/data/train", "/s/exp/data/renamed"))
	check(t, f.Remove(wire.WithLinkScope(ctx, "/s/exp/data/renamed"), "/s/exp/data/renamed", client.RemoveOptions{}))
	s.wantGone("data/renamed")
	dir, _ := showAs(t, h.Client(), fuse.Options{Root: "/s/exp/data", Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	check(t, os.RemoveAll(dir+"/sub"))
	s.wantGone("data/sub")
	s.sh("rm exp/abs exp/file") // they dangle by now
	s.wantGone("exp/abs")
	s.wantGone("exp/file")

	check(t, f.Rename(ctx, "/s/exp/data", "/s/exp/moved"))
	if info := stat(t, f, "/s/exp/moved"); !info.Dir {
		t.Errorf("a renamed link is not followed: %+v", info)
	}
	check(t, os.Remove(s.folder+"/exp/moved"), os.WriteFile(s.folder+"/exp/moved", []byte("theirs"), 0o644))
	if err := f.Remove(ctx, "/s/exp/moved", client.RemoveOptions{Recursive: true}); !errors.Is(err, syscall.EBUSY) {
		t.Errorf("the removal of a link that another program has replaced: %v", err)
	}
}
