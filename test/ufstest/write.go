package ufstest

import (
	"bytes"
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/ufs"
)

type writeTest struct {
	name string
	run  func(t *testing.T, f Fixture)
}

func writeTests() []writeTest {
	return []writeTest{
		{"Create", testCreate}, {"Abort", testAbort}, {"Replace", testReplace}, {"MkdirRemove", testMkdirRemove},
		{"Staged", testStaged}, {"ListAll", testListAll}, {"Trees", testTrees},
	}
}

func testReadOnly(t *testing.T, f Fixture) {
	f.Put(t, "f", []byte("x"))
	_, err := ufs.Create(t.Context(), f.UFS, "new", 0o644)
	WantErrno(t, err, syscall.EROFS)
}

// write makes an object through the UFS.
func write(t testing.TB, u ufs.UFS, name string, data []byte, mode fs.FileMode) ufs.Info {
	t.Helper()
	w, err := ufs.Create(t.Context(), u, name, mode)
	must(t, err)
	for len(data) > 0 {
		n := min(len(data), 1000)
		_, err := w.Write(data[:n])
		must(t, err)
		data = data[n:]
	}
	info, err := w.Commit(t.Context())
	must(t, err)
	return info
}

func testCreate(t *testing.T, f Fixture) {
	data := Bytes(10_000)
	w, err := ufs.Create(t.Context(), f.UFS, "f", 0o640)
	must(t, err)
	_, err = w.Write(data)
	must(t, err)
	_, err = f.UFS.Stat(t.Context(), "f")
	WantErrno(t, err, syscall.ENOENT) // not before Commit
	all, err := Collect(t.Context(), f.UFS, "")
	if err != nil || len(all) != 0 {
		t.Errorf("before Commit the folder lists %v, %v", all, err)
	}
	info, err := w.Commit(t.Context())
	must(t, err)
	if now := stat(t, f.UFS, "f"); now.Version != info.Version || info.Size != 10_000 || !f.wantMode(info.Mode, 0o640) || info.Name != "f" {
		t.Errorf("Commit says %+v, Stat %+v", info, now)
	}
	got, err := Read(t.Context(), f.UFS, "f", info.Version, 0, info.Size)
	if err != nil || !bytes.Equal(got, data) {
		t.Errorf("read %d bytes, %v", len(got), err)
	}
	_, err = w.Commit(t.Context())
	WantErrno(t, err, syscall.EBADF)
	WantErrno(t, w.Abort(), syscall.EBADF)
	_, err = w.Write(data)
	WantErrno(t, err, syscall.EBADF)
	if empty := write(t, f.UFS, "empty", nil, 0o644); empty.Size != 0 {
		t.Errorf("an empty object: %+v", empty)
	}
	_, err = ufs.Create(t.Context(), f.UFS, "none/f", 0o644)
	WantErrno(t, err, syscall.ENOENT)
	_, err = ufs.Create(t.Context(), f.UFS, "f/below", 0o644)
	WantErrno(t, err, syscall.ENOTDIR)
	_, err = ufs.Create(t.Context(), f.UFS, "", 0o644)
	WantErrno(t, err, syscall.EBUSY)
	f.Mkdir(t, "dir")
	_, err = ufs.Create(t.Context(), f.UFS, "dir", 0o644)
	WantErrno(t, err, syscall.EISDIR)
}

func testAbort(t *testing.T, f Fixture) {
	f.Put(t, "kept", []byte("old"))
	for _, name := range []string{"new", "kept"} {
		w, err := ufs.Create(t.Context(), f.UFS, name, 0o644)
		must(t, err)
		_, err = w.Write([]byte("half"))
		must(t, err)
		must(t, w.Abort())
		_, err = w.Commit(t.Context())
		WantErrno(t, err, syscall.EBADF)
	}
	all, err := Collect(t.Context(), f.UFS, "")
	if err != nil || len(all) != 1 || all["kept"].Size != 3 {
		t.Errorf("after two Aborts: %v, %v", all, err)
	}
	f.Mkdir(t, "dir")
	w, err := ufs.Create(t.Context(), f.UFS, "dir/f", 0o644)
	must(t, err)
	f.Remove(t, "dir") // the folder goes away under the writer
	_, err = w.Commit(t.Context())
	WantErrno(t, err, syscall.ENOENT)
}

func testReplace(t *testing.T, f Fixture) {
	first := write(t, f.UFS, "f", Bytes(100), 0o644)
	second := write(t, f.UFS, "f", Bytes(200), 0o600)
	if first.Version == second.Version || stat(t, f.UFS, "f").Size != 200 {
		t.Errorf("first %+v, second %+v", first, second)
	}
	f.scene(t).WantOld("f", first, Bytes(100), 0, 100, syscall.ESTALE)
}

func testMkdirRemove(t *testing.T, f Fixture) {
	u, c, ctx := f.UFS, f.UFS.(ufs.Changer), t.Context()
	must(t, c.PutDir(ctx, "d", 0o750))
	if info := stat(t, u, "d"); !info.Dir || !f.wantMode(info.Mode, 0o750) {
		t.Errorf("the new folder: %+v", info)
	}
	write(t, u, "d/f", []byte("x"), 0o644)
	WantErrno(t, c.Remove(ctx, "d"), syscall.ENOTEMPTY)
	must(t, c.Remove(ctx, "d/f"))
	WantErrno(t, c.Remove(ctx, "d/f"), syscall.ENOENT)
	must(t, c.Remove(ctx, "d"))
	_, err := u.Stat(ctx, "d")
	WantErrno(t, err, syscall.ENOENT)
	WantErrno(t, c.Remove(ctx, ""), syscall.EBUSY)
}

// What waits under a staged name is no part of a listing, and in nobody's way.
func testStaged(t *testing.T, f Fixture) {
	u, c, ctx := f.UFS, f.UFS.(ufs.Changer), t.Context()
	must(t, c.PutDir(ctx, "a/b", 0o755))
	must(t, c.PutDir(ctx, "a/b", 0o755))
	staged := ufs.Staged("a/b/f", 0x1ffffff)
	data := Bytes(500)
	write(t, u, staged, data, 0o644)
	if all, err := Collect(ctx, u, "a/b"); err != nil || len(all) != 0 {
		t.Errorf("the folder lists %v, %v", all, err)
	}
	if info := stat(t, u, staged); info.Size != 500 {
		t.Errorf("staged: %+v", info)
	}
	write(t, u, "a/b/f", data, 0o644)
	must(t, c.Remove(ctx, "a/b/f"))
	must(t, c.Remove(ctx, "a/b"))
	_, err := u.Stat(ctx, "a/b")
	WantErrno(t, err, syscall.ENOENT)
}

func testListAll(t *testing.T, f Fixture) {
	u, able := f.UFS.(ufs.Flat)
	if !able {
		return
	}
	for _, name := range []string{"top/a/b/c/f", "top/a/b.txt", "top/a-b/f", "top/a.txt", "top/z", "beside/f"} {
		f.Put(t, name, Bytes(len(name)))
	}
	f.Mkdir(t, "top/empty")
	want := map[string]bool{"a": true, "a/b": true, "a/b/c": true, "a/b/c/f": false, "a/b.txt": false, "a-b": true, "a-b/f": false, "a.txt": false, "z": false, "empty": true}
	seen := map[string]bool{"": true}
	left, last := map[string]bool{}, "" // directories that the listing was in before
	for info, err := range u.ListAll(t.Context(), "top") {
		must(t, err)
		parent := ufs.Parent(info.Name)
		for ; last != "" && last != parent && !strings.HasPrefix(parent, last+"/"); last = ufs.Parent(last) {
			left[last] = true
		}
		if last = parent; left[parent] {
			t.Errorf("%s comes after the listing left its directory", info.Name)
		}
		dir, known := want[info.Name]
		if !known || dir != info.Dir || seen[info.Name] || !seen[ufs.Parent(info.Name)] {
			t.Errorf("%+v: known %v, seen %v", info, known, seen[info.Name])
		}
		if now := stat(t, f.UFS, "top/"+info.Name); now.Version != info.Version || now.Size != info.Size {
			t.Errorf("%s: listed as %+v, Stat says %+v", info.Name, info, now)
		}
		seen[info.Name] = true
	}
	if len(seen) != len(want)+1 {
		t.Errorf("listed %v", seen)
	}
	for _, err := range u.ListAll(t.Context(), "none") {
		WantErrno(t, err, syscall.ENOENT)
	}
}

// testTrees removes a directory by [ufs.Trees], which is interrupted and repeated.
func testTrees(t *testing.T, f Fixture) {
	u, c := f.UFS, f.UFS.(ufs.Changer)
	trees, able := u.(ufs.Trees)
	if !able {
		return
	}
	ctx := t.Context()
	interrupted := errors.New("interrupted")
	must(t, c.PutDir(ctx, "top/a/b", 0o755))
	must(t, c.PutDir(ctx, "top/empty", 0o755))
	write(t, u, "top/a/b/f", Bytes(10), 0o644)
	write(t, u, "top/a.txt", Bytes(20), 0o644)
	if err := trees.RemoveTree(ctx, "top", time.Time{}, true, func(int) error { return interrupted }); !errors.Is(err, interrupted) {
		t.Fatalf("the removal was not interrupted: %v", err)
	}
	goOn := func(int) error { return nil }
	must(t, trees.RemoveTree(ctx, "top", stat(t, u, "top/a.txt").ModTime.Add(-time.Hour), false, goOn))
	stat(t, u, "top/a.txt") // it is newer
	for _, hidden := range []bool{false, true} {
		must(t, trees.RemoveTree(ctx, "top", time.Time{}, hidden, goOn))
		_, err := u.Stat(ctx, "top/a.txt")
		WantErrno(t, err, syscall.ENOENT)
	}
	if !f.Kept {
		_, err := u.Stat(ctx, "top")
		WantErrno(t, err, syscall.ENOENT)
	}
}

// Tree lists all that is below a directory, by path. It wants each entry once, and each directory right before all that is below it.
func Tree(t testing.TB, u ufs.Flat, dir string) map[string]ufs.Info {
	t.Helper()
	all := map[string]ufs.Info{}
	in := "" // the deepest directory that the listing has not left
	for info, err := range u.ListAll(t.Context(), dir) {
		must(t, err)
		if ufs.Errno(info.Omitted) == syscall.EILSEQ {
			continue
		}
		parent := ufs.Parent(info.Name)
		for in != "" && in != parent {
			in = ufs.Parent(in)
		}
		if _, twice := all[info.Name]; twice || in != parent {
			t.Fatalf("%s comes twice (%v), or not within its directory", info.Name, twice)
		}
		if all[info.Name] = info; info.Dir {
			in = info.Name
		}
	}
	return all
}
