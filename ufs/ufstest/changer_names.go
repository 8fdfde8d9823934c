package ufstest

import (
	"errors"
	"fmt"
	"syscall"

	"goosefs/ufs"
)

// move moves a file to its end.
func (s scene) move(from, to ufs.Object) ufs.Object {
	s.t.Helper()
	call := func() (ufs.Info, error) { return s.c.MoveFile(s.ctx, from, to) }
	moved := s.twice(to.Name, call)
	if s.c.Copies() {
		stat(s.t, s.f.UFS, from.Name)
		must(s.t, s.c.RemoveFiles(s.ctx, []ufs.Object{from})[0])
		s.twice(to.Name, call)
	}
	s.wantGone(from.Name)
	s.twice(to.Name, func() (ufs.Info, error) { return s.c.Moved(s.ctx, to.Name, from.Version) })
	return moved
}

func (s scene) moveFile() {
	a := s.large("d/a", "", "first")
	s.move(a, ufs.Object{Name: "new/dir/b"})
	stat(s.t, s.f.UFS, "d")
	a.Name = "new/dir/b" // the version before the move still names it
	s.move(a, s.put("c", "", "replaced"))
	s.want("c", "first")
	s.put("c", a.Version, "again")

	gone := s.put("gone", "", "gone")
	s.f.Remove(s.t, "gone")
	s.move(s.theirs("e", "moved"), gone)
	s.want("gone", "moved")
}

func (s scene) moveConflict() {
	for i := range 2 { // a store may be trusted later
		a := s.move(s.move(s.put(fmt.Sprint("x", i), "", "aaa"), ufs.Object{Name: fmt.Sprint("y", i)}), s.put(fmt.Sprint("a", i), "", "old"))
		b := s.put(fmt.Sprint("b", i), "", "bbb")
		s.theirs(b.Name, "BBB")
		for _, to := range []ufs.Object{b, {Name: b.Name}} {
			_, err := s.c.MoveFile(s.ctx, a, to)
			WantErrno(s.t, err, syscall.EEXIST)
		}
		_, err := s.c.MoveFile(s.ctx, b, a)
		WantErrno(s.t, err, syscall.ESTALE)
		_, err = s.c.Moved(s.ctx, b.Name, b.Version)
		WantErrno(s.t, err, syscall.ESTALE)
		_, err = s.c.MoveFile(s.ctx, ufs.Object{Name: "none", Version: b.Version}, a)
		WantErrno(s.t, err, syscall.ENOENT)
		s.want(a.Name, "aaa")
		s.want(b.Name, "BBB")
	}
}

func (s scene) moveDir() {
	small, large := s.put("p/d/small", "", "small"), s.large("p/d/sub/large", "", "large")
	s.put("p/d/"+ufs.Marker, "", "")
	s.theirs("p/d/z", "theirs")
	s.f.Mkdir(s.t, "p/d/empty")
	s.f.Mkdir(s.t, "q/e")
	stop := errors.New("stop")
	if err := s.c.MoveDir(s.ctx, "p/d", "q/e", func(int) error { return stop }); !errors.Is(err, stop) {
		s.t.Fatalf("a step did not end the move: %v", err)
	}
	s.wantGone("q/e/small")
	for _, names := range [][2]string{{"p/d", "q/e"}, {"q/e", "r/s/f"}} {
		for range 2 {
			must(s.t, s.c.MoveDir(s.ctx, names[0], names[1], nil))
		}
		for range 2 {
			if kept, err := s.c.RemoveMoved(s.ctx, names[0], names[1], nil); kept != 0 || err != nil {
				s.t.Fatalf("%d objects stay, %v", kept, err)
			}
		}
		must(s.t, s.c.MoveDir(s.ctx, names[0], names[1], nil))
		s.wantGone(names[0])
		stat(s.t, s.f.UFS, ufs.Parent(names[0]))
	}
	s.want("r/s/f/z", "theirs")
	s.want("r/s/f/"+ufs.Marker, "")
	s.want("r/s/f/sub/large", "large")
	stat(s.t, s.f.UFS, "r/s/f/empty")
	// The versions before the moves still name the files.
	s.large("r/s/f/sub/large", large.Version, "second")
	must(s.t, s.c.RemoveFiles(s.ctx, []ufs.Object{{Name: "r/s/f/small", Version: small.Version}})[0])
	s.wantGone("r/s/f/small")
}

func (s scene) moveDirConflict() {
	s.put("d/a", "", "a")
	s.put("d/f", "", "ours")
	s.theirs("e/f", "them")
	s.theirs("file", "x")
	WantErrno(s.t, s.c.MoveDir(s.ctx, "d", "e", nil), syscall.EEXIST)
	WantErrno(s.t, s.c.MoveDir(s.ctx, "d", "file", nil), syscall.EEXIST)
	WantErrno(s.t, s.c.MoveDir(s.ctx, "d", "d/in", nil), syscall.EINVAL)
	WantErrno(s.t, s.c.MoveDir(s.ctx, "none", "other", nil), syscall.ENOENT)
	s.want("d/f", "ours")
	s.want("e/f", "them")
	s.wantGone("e/a", "other")
}

func (s scene) removeMoved() {
	if !s.c.Copies() {
		s.t.Skip("does not apply: a move leaves nothing behind")
	}
	for _, name := range []string{"d/copied", "d/changed", "d/lost", "d/sub/replaced"} {
		s.large(name, "", name)
	}
	must(s.t, s.c.MoveDir(s.ctx, "d", "e", nil))
	s.theirs("d/new", "new")
	s.theirs("d/changed", "D/CHANGED")
	s.theirs("e/sub/replaced", "D/SUB/REPLACED")
	s.f.Remove(s.t, "e/lost")
	if kept, err := s.c.RemoveMoved(s.ctx, "d", "e", nil); kept != 4 || err != nil {
		s.t.Fatalf("%d objects stay, %v", kept, err)
	}
	s.wantGone("d/copied")
	s.want("d/new", "new")
	s.want("d/changed", "D/CHANGED")
	s.want("d/lost", "d/lost")
	s.want("d/sub/replaced", "d/sub/replaced")

	s.large("back/f", "", "f") // a move is taken back
	must(s.t, s.c.MoveDir(s.ctx, "back", "forth", nil))
	if kept, err := s.c.RemoveMoved(s.ctx, "forth", "back", nil); kept != 0 || err != nil {
		s.t.Fatalf("%d objects stay, %v", kept, err)
	}
	s.wantGone("forth")
	s.want("back/f", "f")
}

func (s scene) removeFiles() {
	var files []ufs.Object
	for _, name := range []string{"top", "d/a", "d/changed", "only/<&> ü", "d/gone"} {
		files = append(files, s.theirs(name, "old"))
	}
	s.theirs("d/changed", "new")
	s.f.Remove(s.t, "d/gone")
	files = append(files, ufs.Object{Name: s.theirs("d/unknown", "new").Name})
	for range 2 {
		s.wantErrnos(s.c.RemoveFiles(s.ctx, files), 0, 0, syscall.ESTALE, 0, 0, syscall.ESTALE)
		s.wantGone("top", "d/a", "only/<&> ü")
		s.want("d/changed", "new")
		s.want("d/unknown", "new")
		stat(s.t, s.f.UFS, "only")
	}
}

func (s scene) removeDirs() {
	for _, name := range []string{"p/a/b/c", "p/a/b", "p/a", "full/sub", "late/sub", "hidden"} {
		must(s.t, s.c.PutDir(s.ctx, name, 0o755))
	}
	s.theirs("full/sub/f", "x")
	s.theirs("file", "x")
	s.f.Put(s.t, ufs.Staged("hidden/f", 9), []byte("of another cluster"))
	for range 2 {
		errs := s.c.RemoveDirs(s.ctx, []string{"p/a/b/c", "p/a/b", "p/a", "full/sub", "full", "none", "hidden", "file"})
		s.wantErrnos(errs, 0, 0, 0, syscall.ENOTEMPTY, syscall.ENOTEMPTY, 0, syscall.ENOTEMPTY, 0)
	}
	s.wantErrnos(s.c.RemoveDirs(s.ctx, []string{"late", "late/sub"}), syscall.ENOTEMPTY, 0)
	s.wantGone("p/a", "late/sub")
	s.want("full/sub/f", "x")
	s.want("file", "x")
	for _, name := range []string{"p", "late", ufs.Staged("hidden/f", 9)} {
		stat(s.t, s.f.UFS, name)
	}
}
