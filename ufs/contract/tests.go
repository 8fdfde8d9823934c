package contract

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"goosefs/ufs"
)

// ReadTests need no writes but the owner's.
func ReadTests() []Test {
	return []Test{{"Stat", Scene.testStat}, {"Ranges", Scene.testRanges}, {"Change", Scene.testChange}, {"Gone", Scene.testGone}}
}

// ChangeTests are those of a [ufs.Changer]. Every call that succeeds is made twice, as after a lost answer.
func ChangeTests() []Test {
	return []Test{
		{"PutFile", Scene.putFile}, {"PutConflict", Scene.putConflict}, {"Upload", Scene.upload}, {"MoveFile", Scene.moveFile},
		{"MoveConflict", Scene.moveConflict}, {"MoveDir", Scene.moveDir}, {"RemoveFiles", Scene.removeFiles},
	}
}

func (s Scene) testStat() {
	s.Owner.Put("dir/file.bin", Bytes(1234))
	s.Owner.Mkdir("dir/sub")
	if info := s.Stat("dir/file.bin"); info.Dir || info.Size != 1234 || info.Name != "file.bin" || info.Version == "" {
		s.T.Errorf("a file: %+v", info)
	}
	if info := s.Stat("dir/sub"); !info.Dir || info.Name != "sub" || info.Version != "" {
		s.T.Errorf("a folder: %+v", info)
	}
	if info := s.Stat(""); !info.Dir || info.Name != "" {
		s.T.Errorf("the base: %+v", info)
	}
	if a, b := s.Stat("dir/file.bin"), s.Stat("/dir/file.bin/"); a.Version != b.Version {
		s.T.Errorf("two looks at one file: versions %q and %q", a.Version, b.Version)
	}
	for _, name := range []string{"none", "none/deeper", "dir/none"} {
		_, err := s.UFS.Stat(s.ctx(), name)
		WantErrno(s.T, err, syscall.ENOENT)
	}
	_, err := s.UFS.Stat(s.ctx(), "dir/file.bin/below")
	WantErrno(s.T, err, syscall.ENOENT, syscall.ENOTDIR, syscall.EACCES)
}

func (s Scene) testRanges() {
	const size = 300_000
	data := Bytes(size)
	s.Owner.Put("data.bin", data)
	s.Owner.Put("zero", nil)
	v := s.Stat("data.bin").Version
	for _, r := range [][2]int64{{0, size}, {0, 1}, {size - 1, 1}, {1, size - 1}, {0, size - 1}, {65536, 65536}, {12345, 1}, {size, 0}, {0, 0}, {100, 0}} {
		got, err := Read(s.ctx(), s.UFS, "data.bin", v, r[0], r[1])
		if err != nil || !bytes.Equal(got, data[r[0]:r[0]+r[1]]) {
			s.T.Errorf("%d bytes from %d: got %d bytes, %v", r[1], r[0], len(got), err)
		}
	}
	for _, r := range [][2]int64{{-1, 1}, {0, -1}, {0, size + 1}, {size, 1}, {size + 1, 0}, {1 << 62, 1 << 62}} {
		_, err := Read(s.ctx(), s.UFS, "data.bin", v, r[0], r[1])
		WantErrno(s.T, err, syscall.EINVAL)
	}
	_, err := Read(s.ctx(), s.UFS, "data.bin", "", 0, 1)
	WantErrno(s.T, err, syscall.EINVAL)
	zero := s.Stat("zero")
	if got, err := Read(s.ctx(), s.UFS, "zero", zero.Version, 0, 0); err != nil || len(got) != 0 || zero.Size != 0 {
		s.T.Errorf("an empty file: %d bytes, %v, %+v", len(got), err, zero)
	}
	for off := int64(0); off < size; off += 50_000 { // in order, as a fill does
		got, err := Read(s.ctx(), s.UFS, "data.bin", v, off, 50_000)
		if err != nil || !bytes.Equal(got, data[off:off+50_000]) {
			s.T.Errorf("in order from %d: got %d bytes, %v", off, len(got), err)
		}
	}
	r, err := s.UFS.Open(s.ctx(), "data.bin", v, 0, size) // abandoned halfway
	s.must(err)
	_, err = io.ReadFull(r, make([]byte, 1000))
	s.must(err)
	r.Close()
	if _, err := r.Read(make([]byte, 1)); err == nil || err == io.EOF {
		s.T.Errorf("a read after Close: %v", err)
	}
}

func (s Scene) testChange() {
	was := Bytes(5000)
	s.Owner.Put("f", was)
	old := s.Stat("f")
	next := Bytes(6000)
	s.Owner.Put("f", next)
	now := s.Stat("f")
	if now.Version == old.Version || now.Size != 6000 {
		s.T.Fatalf("after the change %+v, before %+v", now, old)
	}
	for _, r := range [][2]int64{{0, 5000}, {0, 10}, {4990, 10}} {
		s.WantOld("f", old, was, r[0], r[1], syscall.ESTALE)
	}
	got, err := Read(s.ctx(), s.UFS, "f", now.Version, 10, 5990)
	if err != nil || !bytes.Equal(got, next[10:]) {
		s.T.Errorf("the new version: %d bytes, %v", len(got), err)
	}
	if now.Weak {
		return // a change that keeps the length is not promised to be seen
	}
	s.Owner.Put("f", slices.Repeat([]byte{1}, 6000))
	s.WantOld("f", now, next, 0, 6000, syscall.ESTALE)
	s.WantOld("f", now, next, 100, 200, syscall.ESTALE)
}

func (s Scene) testGone() {
	data := Bytes(5000)
	s.Owner.Put("dir/f", data)
	s.Owner.Put("dir/g", Bytes(10))
	info := s.Stat("dir/f")
	s.Owner.Remove("dir/f")
	s.WantOld("dir/f", info, data, 0, 5000, syscall.ENOENT, syscall.ESTALE)
	_, err := s.UFS.Stat(s.ctx(), "dir/f")
	WantErrno(s.T, err, syscall.ENOENT)
	all, err := Collect(s.ctx(), s.UFS, "dir")
	if err != nil || len(all) != 1 {
		s.T.Errorf("listed %v, %v", all, err)
	}
	s.Owner.Remove("dir")
	_, err = Collect(s.ctx(), s.UFS, "dir")
	WantErrno(s.T, err, syscall.ENOENT)
	s.Owner.Mkdir("dir/f") // a folder under the name of a file
	s.WantOld("dir/f", info, data, 0, 5000, syscall.EISDIR, syscall.ESTALE, syscall.ENOENT)
}

func (s Scene) putFile() {
	first := s.Put("a/b ü%+/f", "", "one")
	s.Want(first.Name, "one")
	s.WantAttributes(first.Name, 0o640, Draft("", "").ModTime)
	second := s.Put(first.Name, first.Version, "second")
	s.Want(first.Name, "second")
	s.Owner.Remove(first.Name)
	third := s.Put(first.Name, second.Version, "") // a target that is gone is no conflict
	s.Want(first.Name, "")
	s.Put(first.Name, third.Version, "four")
	s.Theirs("same", "bytes")
	s.Put("same", "", "bytes")
	s.WantClean("a/b ü%+", first.Name)
}

func (s Scene) putConflict() {
	for i := range 3 { // a store may be trusted later
		name := fmt.Sprint("d/f", i)
		ours := s.Put(name, s.Put(name, "", "old").Version, "ours")
		s.Theirs(name, "them")
		for _, over := range []ufs.Version{"", ours.Version} {
			_, err := s.Changer.PutFile(s.ctx(), Draft(name, over), []byte("more"))
			WantErrno(s.T, err, syscall.EEXIST)
			s.Want(name, "them")
		}
	}
	s.WantClean("d", "d/f0", "d/f1", "d/f2")
}

func (s Scene) upload() {
	var over ufs.Version
	for _, text := range []string{"short", "", string(Bytes(5<<20 + 3))} {
		d := Draft("d/f", over)
		upload, receipt := s.Fill(d, text)
		if over == "" {
			s.WantGone(d.Name)
		}
		_, err := s.Changer.Landed(s.ctx(), d, receipt)
		WantErrno(s.T, err, syscall.ENOENT)
		over = s.Complete(d, upload, receipt).Version
		s.Twice(d.Name, func() (ufs.Info, error) { return s.Changer.Landed(s.ctx(), d, receipt) })
		if err := s.Changer.Cancel(s.ctx(), d, upload); !s.mayNotAbort || !ufs.Refused(err) {
			s.must(err)
		}
		s.Want(d.Name, text)
		s.WantAttributes(d.Name, d.Mode, d.ModTime)
	}
	s.WantClean("d", "d/f")
}

func (s Scene) moveFile() {
	a := s.Large("d/a", "", "first")
	s.Move(a, ufs.Object{Name: "new/dir/b"})
	s.Stat("d")
	a.Name = "new/dir/b" // the version before the move still names it
	s.Move(a, s.Put("c", "", "replaced"))
	s.Want("c", "first")
	s.Put("c", a.Version, "again")

	gone := s.Put("gone", "", "gone")
	s.Owner.Remove("gone")
	s.Move(s.Theirs("e", "moved"), gone)
	s.Want("gone", "moved")
}

func (s Scene) moveConflict() {
	for i := range 2 { // a store may be trusted later
		a := s.Move(s.Move(s.Put(fmt.Sprint("x", i), "", "aaa"), ufs.Object{Name: fmt.Sprint("y", i)}), s.Put(fmt.Sprint("a", i), "", "old"))
		b := s.Put(fmt.Sprint("b", i), "", "bbb")
		s.Theirs(b.Name, "BBB")
		for _, to := range []ufs.Object{b, {Name: b.Name}} {
			_, err := s.Changer.MoveFile(s.ctx(), a, to)
			WantErrno(s.T, err, syscall.EEXIST)
		}
		_, err := s.Changer.MoveFile(s.ctx(), b, a)
		WantErrno(s.T, err, syscall.ESTALE)
		_, err = s.Changer.Moved(s.ctx(), b.Name, b.Version)
		WantErrno(s.T, err, syscall.ESTALE)
		_, err = s.Changer.MoveFile(s.ctx(), ufs.Object{Name: "none", Version: b.Version}, a)
		WantErrno(s.T, err, syscall.ENOENT)
		s.Want(a.Name, "aaa")
		s.Want(b.Name, "BBB")
	}
}

func (s Scene) moveDir() {
	small, large := s.Put("p/d/small", "", "small"), s.Large("p/d/sub/large", "", "large")
	s.Put("p/d/"+ufs.Marker, "", "")
	s.Theirs("p/d/z", "theirs")
	s.Owner.Mkdir("p/d/empty")
	s.Owner.Mkdir("q/e")
	stop := errors.New("stop")
	if err := s.Changer.MoveDir(s.ctx(), "p/d", "q/e", func(int) error { return stop }); !errors.Is(err, stop) {
		s.T.Fatalf("a step did not end the move: %v", err)
	}
	s.WantGone("q/e/small")
	for _, names := range [][2]string{{"p/d", "q/e"}, {"q/e", "r/s/f"}} {
		for range 2 {
			s.must(s.Changer.MoveDir(s.ctx(), names[0], names[1], nil))
		}
		for range 2 {
			if kept, err := s.Changer.RemoveMoved(s.ctx(), names[0], names[1], nil); kept != 0 || err != nil {
				s.T.Fatalf("%d objects stay, %v", kept, err)
			}
		}
		s.must(s.Changer.MoveDir(s.ctx(), names[0], names[1], nil))
		s.WantGone(names[0])
		s.Stat(ufs.Parent(names[0]))
	}
	s.Want("r/s/f/z", "theirs")
	s.Want("r/s/f/"+ufs.Marker, "")
	s.Want("r/s/f/sub/large", "large")
	s.Stat("r/s/f/empty")
	// The versions before the moves still name the files.
	s.Large("r/s/f/sub/large", large.Version, "second")
	s.must(s.Changer.RemoveFiles(s.ctx(), []ufs.Object{{Name: "r/s/f/small", Version: small.Version}})[0])
	s.WantGone("r/s/f/small")
}

func (s Scene) removeFiles() {
	var files []ufs.Object
	for _, name := range []string{"top", "d/a", "d/changed", "only/<&> ü", "d/gone"} {
		files = append(files, s.Theirs(name, "old"))
	}
	s.Theirs("d/changed", "new")
	s.Owner.Remove("d/gone")
	files = append(files, ufs.Object{Name: s.Theirs("d/unknown", "new").Name})
	for range 2 {
		s.WantErrnos(s.Changer.RemoveFiles(s.ctx(), files), 0, 0, syscall.ESTALE, 0, 0, syscall.ESTALE)
		s.WantGone("top", "d/a", "only/<&> ü")
		s.Want("d/changed", "new")
		s.Want("d/unknown", "new")
		s.Stat("only")
	}
}
