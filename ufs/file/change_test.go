package file_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

func TestChanger(t *testing.T) {
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
		dir := t.TempDir()
		f := ufstest.Folder(dir)
		f.UFS = mount(t, dir)
		return f
	})
}

func TestLinksAreChangedAsLinks(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	u := mount(t, dir)
	put(t, dir+"/real/f", "data")
	d := ufstest.Draft("d/l", "")
	v, err := u.PutLink(ctx, d, "/nowhere")
	must(t, err)
	if again, err := u.PutLink(ctx, d, "/nowhere"); again != v || err != nil {
		t.Fatalf("repeated: %s, was %s; %v", again, v, err)
	}
	_, err = u.PutLink(ctx, ufstest.Draft("d/l", ""), "other")
	ufstest.WantErrno(t, err, syscall.EEXIST)
	v, err = u.PutLink(ctx, ufstest.Draft("d/l", v), "../real/f")
	must(t, err)
	_, err = u.MoveFile(ctx, ufs.Object{Name: "d/l", Version: v}, ufs.Object{Name: "e/l"})
	must(t, err)
	link, err := u.SetAttributes(ctx, ufs.Object{Name: "e/l", Version: v}, new(fs.FileMode(0o600)), time.Unix(1e9, 0))
	must(t, err)
	if target, err := os.Readlink(dir + "/e/l"); target != "../real/f" {
		t.Fatalf("the link leads to %q, %v", target, err)
	}
	must(t, u.RemoveFiles(ctx, []ufs.Object{{Name: "e/l", Version: link.Version}})[0])

	// A listing shows the links of others as what they lead to.
	for name, target := range map[string]string{"a": "real/f", "b": dir + "/real/f", "folder": dir + "/real"} {
		must(t, os.Symlink(target, dir+"/"+name))
	}
	real, err := u.Stat(ctx, "a")
	must(t, err)
	_, err = u.PutFile(ctx, ufstest.Draft("a", real.Version), []byte("new"))
	must(t, err)
	must(t, u.RemoveFiles(ctx, []ufs.Object{{Name: "b", Version: real.Version}})[0])
	_, err = u.PutFile(ctx, ufstest.Draft("folder/g", ""), []byte("new"))
	must(t, err)
	must(t, u.MoveDir(ctx, "folder", "moved", nil))
	must(t, u.RemoveDirs(ctx, []string{"moved"})[0])
	if now, err := u.Stat(ctx, "real/f"); now.Version != real.Version || now.Mode != 0o644 {
		t.Errorf("the file was %+v, is %+v; %v", real, now, err)
	}
	if left, _ := filepath.Glob(dir + "/*/*"); !slices.Equal(left, []string{dir + "/real/f", dir + "/real/g"}) {
		t.Errorf("left: %v", left)
	}
}

func TestChangesStayInside(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	must(t, os.Symlink(outside, dir+"/out"))
	u := mount(t, dir)
	_, err := u.PutFile(t.Context(), ufstest.Draft("out/f", ""), nil)
	ufstest.WantErrno(t, err, syscall.EACCES)
	_, err = u.PutFile(t.Context(), ufs.Draft{Name: "f", Token: "../x"}, nil)
	ufstest.WantErrno(t, err, syscall.EINVAL)
}

func TestMoveBetweenNamesOfOneFile(t *testing.T) {
	dir := t.TempDir()
	put(t, dir+"/a", "data")
	must(t, os.Link(dir+"/a", dir+"/b"))
	u := mount(t, dir)
	info, err := u.Stat(t.Context(), "a")
	must(t, err)
	_, err = u.MoveFile(t.Context(), ufs.Object{Name: "a", Version: info.Version}, ufs.Object{Name: "b", Version: info.Version})
	must(t, err)
	if left, _ := filepath.Glob(dir + "/*"); !slices.Equal(left, []string{dir + "/b"}) {
		t.Errorf("left: %v", left)
	}
}

// meddling is a context that runs a function whenever it is asked whether it has ended.
type meddling struct {
	context.Context
	f func()
}

func (m meddling) Err() error { m.f(); return nil }

// Another program writes between the last look and the rename.
func TestReplacementLooksAfterwards(t *testing.T) {
	dir := t.TempDir()
	put(t, dir+"/a", "a")
	put(t, dir+"/f", "old")
	if err := unix.Renameat2(unix.AT_FDCWD, dir+"/a", unix.AT_FDCWD, dir+"/f", unix.RENAME_EXCHANGE); err != nil {
		t.Skip("the file system cannot swap names")
	}
	u := mount(t, dir)
	old, err := u.Stat(t.Context(), "f")
	must(t, err)
	ctx := meddling{t.Context(), func() {
		if hidden, _ := filepath.Glob(dir + "/.goosefs-*"); len(hidden) > 0 {
			put(t, dir+"/f", "theirs")
		}
	}}
	_, err = u.PutFile(ctx, ufstest.Draft("f", old.Version), []byte("ours"))
	ufstest.WantErrno(t, err, syscall.EEXIST)
	data, _ := os.ReadFile(dir + "/f")
	if hidden, _ := filepath.Glob(dir + "/.goosefs-*"); string(data) != "theirs" || len(hidden) > 0 {
		t.Errorf("the file has %q; hidden: %v", data, hidden)
	}
}

// A removal must not succeed because the whole folder is away.
func TestNoChangeOfAFolderThatIsGone(t *testing.T) {
	dir := t.TempDir() + "/d"
	put(t, dir+"/f", "data")
	u := mount(t, dir)
	must(t, os.Rename(dir, dir+".away"))
	if err := u.RemoveFiles(t.Context(), []ufs.Object{{Name: "g", Version: "1:1:1:1"}})[0]; !ufs.Retryable(err) {
		t.Errorf("%v", err)
	}
}

// A process may die when it has swapped the two names, and has not removed the old file yet.
func TestNothingHiddenStaysOfWhatHasLanded(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	u := mount(t, dir)
	put(t, dir+"/f", "old")
	old, err := u.Stat(ctx, "f")
	must(t, err)
	d := ufstest.Draft("f", old.Version)
	upload, err := u.Begin(ctx, d)
	must(t, err)
	w, err := u.Fill(ctx, "f", upload)
	must(t, err)
	_, err = w.Write([]byte("the new one"))
	must(t, err)
	receipt, err := w.Finish(ctx)
	must(t, err)
	hidden, err := ufs.StagedFor(d)
	must(t, err)
	must(t, os.Rename(dir+"/f", dir+"/aside"))
	must(t, os.Rename(dir+"/"+hidden, dir+"/f"))
	must(t, os.Rename(dir+"/aside", dir+"/"+hidden))

	_, err = u.Landed(ctx, d, receipt)
	must(t, err)
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("left: %v", left)
	}
}

// A writer that is paused with its hidden file written finds out that its time is over, and takes that file away.
func TestGuardIsAskedWhenTheHiddenFileIsThere(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := mount(t, dir).PutFile(ufs.WithGuard(ctx, func() {
		if made, _ := os.ReadDir(dir); len(made) > 0 {
			cancel()
		}
	}), ufstest.Draft("f", ""), []byte("late"))
	if left, _ := os.ReadDir(dir); !errors.Is(err, context.Canceled) || len(left) > 0 {
		t.Errorf("%v; left: %v", err, left)
	}
}
