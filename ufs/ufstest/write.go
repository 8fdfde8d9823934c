package ufstest

import (
	"bytes"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"goosefs/ufs"
)

type writeTest struct {
	name string
	run  func(t *testing.T, f Fixture)
}

func writeTests() []writeTest {
	return []writeTest{
		{"Create", testCreate}, {"Abort", testAbort}, {"Replace", testReplace}, {"MkdirRemove", testMkdirRemove}, {"Rename", testRename},
		{"Staged", testStaged}, {"Move", testMove}, {"ReplaceFile", testReplaceFile}, {"Publish", testPublish}, {"PutNew", testPutNew}, {"ListAll", testListAll}, {"Trees", testTrees},
	}
}

func testReadOnly(t *testing.T, f Fixture) {
	f.Put(t, "f", []byte("x"))
	_, err := f.UFS.Create(t.Context(), "new", 0o644)
	WantErrno(t, err, syscall.EROFS)
	WantErrno(t, f.UFS.Mkdir(t.Context(), "new", 0o755), syscall.EROFS)
	WantErrno(t, f.UFS.Remove(t.Context(), "f"), syscall.EROFS)
	WantErrno(t, f.UFS.Rename(t.Context(), "f", "g"), syscall.EROFS)
}

// write makes an object through the UFS.
func write(t testing.TB, u ufs.UFS, name string, data []byte, mode fs.FileMode) ufs.Info {
	t.Helper()
	w, err := u.Create(t.Context(), name, mode)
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
	w, err := f.UFS.Create(t.Context(), "f", 0o640)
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
	_, err = f.UFS.Create(t.Context(), "none/f", 0o644)
	WantErrno(t, err, syscall.ENOENT)
	_, err = f.UFS.Create(t.Context(), "f/below", 0o644)
	WantErrno(t, err, syscall.ENOTDIR)
	_, err = f.UFS.Create(t.Context(), "", 0o644)
	WantErrno(t, err, syscall.EBUSY)
	f.Mkdir(t, "dir")
	_, err = f.UFS.Create(t.Context(), "dir", 0o644)
	WantErrno(t, err, syscall.EISDIR)
}

func testAbort(t *testing.T, f Fixture) {
	f.Put(t, "kept", []byte("old"))
	for _, name := range []string{"new", "kept"} {
		w, err := f.UFS.Create(t.Context(), name, 0o644)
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
	w, err := f.UFS.Create(t.Context(), "dir/f", 0o644)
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
	f.wantOld(t, "f", first, Bytes(100), 0, 100, syscall.ESTALE)
}

func testMkdirRemove(t *testing.T, f Fixture) {
	u, ctx := f.UFS, t.Context()
	must(t, u.Mkdir(ctx, "d", 0o750))
	if info := stat(t, u, "d"); !info.Dir || !f.wantMode(info.Mode, 0o750) {
		t.Errorf("the new folder: %+v", info)
	}
	WantErrno(t, u.Mkdir(ctx, "d", 0o755), syscall.EEXIST)
	WantErrno(t, u.Mkdir(ctx, "none/d", 0o755), syscall.ENOENT)
	write(t, u, "d/f", []byte("x"), 0o644)
	WantErrno(t, u.Mkdir(ctx, "d/f", 0o755), syscall.EEXIST)
	WantErrno(t, u.Mkdir(ctx, "d/f/g", 0o755), syscall.ENOTDIR)
	WantErrno(t, u.Remove(ctx, "d"), syscall.ENOTEMPTY)
	must(t, u.Remove(ctx, "d/f"))
	WantErrno(t, u.Remove(ctx, "d/f"), syscall.ENOENT)
	must(t, u.Remove(ctx, "d"))
	_, err := u.Stat(ctx, "d")
	WantErrno(t, err, syscall.ENOENT)
	WantErrno(t, u.Remove(ctx, ""), syscall.EBUSY)
}

func testRename(t *testing.T, f Fixture) {
	u, ctx := f.UFS, t.Context()
	data := Bytes(300)
	write(t, u, "a", data, 0o644)
	write(t, u, "b", []byte("b"), 0o644)
	must(t, u.Mkdir(ctx, "d", 0o755))
	WantErrno(t, u.Rename(ctx, "a", "b"), syscall.EEXIST)
	WantErrno(t, u.Rename(ctx, "none", "c"), syscall.ENOENT)
	WantErrno(t, u.Rename(ctx, "a", "none/c"), syscall.ENOENT)
	WantErrno(t, u.Rename(ctx, "d", "d/e"), syscall.EINVAL)
	must(t, u.Rename(ctx, "a", "d/c"))
	must(t, u.Rename(ctx, "d", "e"))
	info := stat(t, u, "e/c")
	got, err := Read(ctx, u, "e/c", info.Version, 0, info.Size)
	if err != nil || !bytes.Equal(got, data) {
		t.Errorf("after two renames: %d bytes, %v", len(got), err)
	}
	_, err = u.Stat(ctx, "a")
	WantErrno(t, err, syscall.ENOENT)
}

// What waits under a staged name is no part of a listing, and in nobody's way; once it has its own name it is an object
// like any other.
func testStaged(t *testing.T, f Fixture) {
	u, ctx := f.UFS, t.Context()
	must(t, ufs.MkdirAll(ctx, u, "a/b"))
	must(t, ufs.MkdirAll(ctx, u, "a/b"))
	staged := ufs.Staged("a/b/f", 0x1ffffff)
	data := Bytes(500)
	write(t, u, staged, data, 0o644)
	if all, err := Collect(ctx, u, "a/b"); err != nil || len(all) != 0 {
		t.Errorf("the folder lists %v, %v", all, err)
	}
	if info := stat(t, u, staged); info.Size != 500 {
		t.Errorf("staged: %+v", info)
	}
	must(t, u.Rename(ctx, staged, "a/b/f"))
	info := stat(t, u, "a/b/f")
	if got, err := Read(ctx, u, "a/b/f", info.Version, 0, info.Size); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	WantErrno(t, ufs.MkdirAll(ctx, u, "a/b/f/g"), syscall.ENOTDIR)
	write(t, u, staged, data, 0o644)
	WantErrno(t, u.Rename(ctx, staged, "a/b/f"), syscall.EEXIST)
	must(t, u.Remove(ctx, "a/b/f"))
	must(t, u.Remove(ctx, "a/b"))
	_, err := u.Stat(ctx, "a/b")
	WantErrno(t, err, syscall.ENOENT)
}

// testMove is for kinds in which a renamed object has another version: the one that Move tells is the one to read.
func testMove(t *testing.T, f Fixture) {
	u, ctx := f.UFS, t.Context()
	m, able := u.(ufs.Mover)
	if !able {
		return
	}
	data := Bytes(300)
	write(t, u, "a", data, 0o644)
	write(t, u, "b", []byte("b"), 0o644)
	must(t, u.Mkdir(ctx, "d", 0o755))
	v := stat(t, u, "a").Version
	for to, want := range map[string]syscall.Errno{"b": syscall.EEXIST, "none/c": syscall.ENOENT} {
		_, err := m.Move(ctx, "a", to, v)
		WantErrno(t, err, want)
	}
	_, err := m.Move(ctx, "none", "c", v)
	WantErrno(t, err, syscall.ENOENT)
	_, err = m.Move(ctx, "a", "d/c", stat(t, u, "b").Version)
	WantErrno(t, err, syscall.ESTALE)
	if stat(t, u, "a").Version != v {
		t.Error("a refused move changed the version")
	}
	for again := range 2 { // who does not know whether it was done does it again
		info, err := m.Move(ctx, "a", "d/c", v)
		if err != nil || info.Version != stat(t, u, "d/c").Version {
			t.Fatalf("move %d: %+v, %v", again, info, err)
		}
		got, err := Read(ctx, u, "d/c", info.Version, 0, info.Size)
		if err != nil || !bytes.Equal(got, data) {
			t.Errorf("after move %d: %d bytes, %v", again, len(got), err)
		}
	}
	info, err := m.Moved(ctx, "d/c", v)
	if err != nil || info != stat(t, u, "d/c") {
		t.Errorf("what has become of it: %+v, %v", info, err)
	}
	for to, want := range map[string]syscall.Errno{"b": syscall.ESTALE, "d": syscall.ESTALE, "none": syscall.ENOENT} {
		_, err := m.Moved(ctx, to, v)
		WantErrno(t, err, want)
	}
	write(t, u, "d/c", Bytes(301), 0o644)
	_, err = m.Move(ctx, "a", "d/c", v)
	WantErrno(t, err, syscall.ENOENT) // what is there now is another one
	_, err = m.Moved(ctx, "d/c", v)
	WantErrno(t, err, syscall.ESTALE)
}

// testPutNew is for kinds that make small objects with few requests.
func testPutNew(t *testing.T, f Fixture) {
	u, ctx := f.UFS, t.Context()
	p, able := u.(ufs.Putter)
	if !able {
		return
	}
	info, err := p.PutNew(ctx, "d/e/f", []byte("first"))
	must(t, err)
	for _, taken := range []string{"d/e/f", "d/e"} {
		_, err := p.PutNew(ctx, taken, []byte("second"))
		WantErrno(t, err, syscall.EEXIST)
	}
	if got, err := Read(ctx, u, "d/e/f", info.Version, 0, info.Size); err != nil || string(got) != "first" || stat(t, u, "d/e/f").Version != info.Version {
		t.Errorf("it has %q, %v, or another version", got, err)
	}
}

// testReplaceFile is for kinds in which a file can take the place of another in one step.
func testReplaceFile(t *testing.T, f Fixture) {
	u, ctx := f.UFS, t.Context()
	r, able := u.(ufs.Replacer)
	if !able {
		return
	}
	write(t, u, "a", []byte("new"), 0o644)
	write(t, u, "b", []byte("the one before"), 0o644)
	must(t, u.Mkdir(ctx, "d", 0o755))
	for _, c := range []struct {
		from, to string
		old      ufs.Version
		want     syscall.Errno
	}{
		{"a", "b", stat(t, u, "a").Version, syscall.ESTALE}, {"a", "d", "", syscall.ESTALE},
		{"a", "none", "", syscall.ENOENT}, {"none", "b", "", syscall.ENOENT},
	} {
		WantErrno(t, r.Replace(ctx, c.from, c.to, c.old), c.want)
	}
	must(t, r.Replace(ctx, "a", "b", stat(t, u, "b").Version))
	info := stat(t, u, "b")
	if got, err := Read(ctx, u, "b", info.Version, 0, info.Size); err != nil || string(got) != "new" {
		t.Errorf("in its place is %q, %v", got, err)
	}
	_, err := u.Stat(ctx, "a")
	WantErrno(t, err, syscall.ENOENT)
}

// What is staged is whole and seen by nobody; to publish it twice does no more than once.
func testPublish(t *testing.T, f Fixture) {
	u, ctx := f.UFS, t.Context()
	must(t, u.Mkdir(ctx, "d", 0o755))
	stage := func(name string, id int64, data []byte) (string, ufs.Info) {
		t.Helper()
		staged := ufs.Staged(name, id)
		w, err := ufs.Stage(ctx, u, staged, name, 0o644)
		must(t, err)
		_, err = w.Write(data)
		must(t, err)
		info, err := w.Commit(ctx)
		must(t, err)
		if found := stat(t, u, staged); found.Size != int64(len(data)) || found.Version != info.Version {
			t.Errorf("staged %+v, found %+v", info, found)
		}
		return staged, info
	}
	for i, size := range []int{700, 12 << 20} {
		data := Bytes(size)
		name := []string{"d/small", "d/large"}[i]
		staged, info := stage(name, 7, data)
		if all, err := Collect(ctx, u, "d"); err != nil || len(all) != i {
			t.Errorf("before it is published the folder lists %v, %v", all, err)
		}
		for again := range 2 {
			done, err := ufs.Publish(ctx, u, staged, name, info.Version)
			if err != nil || done.Version != stat(t, u, name).Version || done.Size != int64(size) {
				t.Fatalf("publish %d: %+v, %v", again, done, err)
			}
		}
		if done, err := ufs.Published(ctx, u, name, info.Version); err != nil || done != stat(t, u, name) {
			t.Errorf("what has become of it: %+v, %v", done, err)
		}
		now := stat(t, u, name)
		if got, err := Read(ctx, u, name, now.Version, 0, now.Size); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
		staged, info = stage("d/before", 9, data) // and then renamed, while it waits
		for range 2 {
			done, err := ufs.Publish(ctx, u, staged, "d/after", info.Version)
			if err != nil || done != stat(t, u, "d/after") {
				t.Fatalf("under another name: %+v, %v", done, err)
			}
		}
		_, err := u.Stat(ctx, "d/before")
		WantErrno(t, err, syscall.ENOENT)
		must(t, u.Remove(ctx, "d/after"))
		staged, info = stage(name, 8, data[:size-1])
		_, err = ufs.Publish(ctx, u, staged, name, info.Version)
		WantErrno(t, err, syscall.EEXIST)
		must(t, ufs.Discard(ctx, u, staged))
		must(t, ufs.Discard(ctx, u, staged))
		_, err = u.Stat(ctx, staged)
		WantErrno(t, err, syscall.ENOENT)
		_, err = ufs.Publish(ctx, u, staged, "d/never", info.Version)
		WantErrno(t, err, syscall.ENOENT)
	}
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
