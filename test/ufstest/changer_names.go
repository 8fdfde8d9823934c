package ufstest

import (
	"syscall"

	"goosefs/ufs"
)

func (s scene) moveDirConflict() {
	s.Put("d/a", "", "a")
	s.Put("d/f", "", "ours")
	s.Theirs("e/f", "them")
	s.Theirs("file", "x")
	WantErrno(s.t, s.c.MoveDir(s.ctx, "d", "e", nil), syscall.EEXIST)
	WantErrno(s.t, s.c.MoveDir(s.ctx, "d", "file", nil), syscall.EEXIST)
	WantErrno(s.t, s.c.MoveDir(s.ctx, "d", "d/in", nil), syscall.EINVAL)
	WantErrno(s.t, s.c.MoveDir(s.ctx, "none", "other", nil), syscall.ENOENT)
	s.Want("d/f", "ours")
	s.Want("e/f", "them")
	s.WantGone("e/a", "other")
}

func (s scene) removeMoved() {
	if !s.c.Copies() {
		s.t.Skip("does not apply: a move leaves nothing behind")
	}
	for _, name := range []string{"d/copied", "d/changed", "d/lost", "d/sub/replaced"} {
		s.Large(name, "", name)
	}
	must(s.t, s.c.MoveDir(s.ctx, "d", "e", nil))
	s.Theirs("d/new", "new")
	s.Theirs("d/changed", "D/CHANGED")
	s.Theirs("e/sub/replaced", "D/SUB/REPLACED")
	s.f.Remove(s.t, "e/lost")
	if kept, err := s.c.RemoveMoved(s.ctx, "d", "e", nil); kept != 4 || err != nil {
		s.t.Fatalf("%d objects stay, %v", kept, err)
	}
	s.WantGone("d/copied")
	s.Want("d/new", "new")
	s.Want("d/changed", "D/CHANGED")
	s.Want("d/lost", "d/lost")
	s.Want("d/sub/replaced", "d/sub/replaced")

	s.Large("back/f", "", "f") // a move is taken back
	must(s.t, s.c.MoveDir(s.ctx, "back", "forth", nil))
	if kept, err := s.c.RemoveMoved(s.ctx, "forth", "back", nil); kept != 0 || err != nil {
		s.t.Fatalf("%d objects stay, %v", kept, err)
	}
	s.WantGone("forth")
	s.Want("back/f", "f")
}

func (s scene) removeDirs() {
	for _, name := range []string{"p/a/b/c", "p/a/b", "p/a", "full/sub", "late/sub", "hidden"} {
		must(s.t, s.c.PutDir(s.ctx, name, 0o755))
	}
	s.Theirs("full/sub/f", "x")
	s.Theirs("file", "x")
	s.f.Put(s.t, ufs.Staged("hidden/f", 9), []byte("of another cluster"))
	for range 2 {
		errs := s.c.RemoveDirs(s.ctx, []string{"p/a/b/c", "p/a/b", "p/a", "full/sub", "full", "none", "hidden", "file"})
		s.WantErrnos(errs, 0, 0, 0, syscall.ENOTEMPTY, syscall.ENOTEMPTY, 0, syscall.ENOTEMPTY, 0)
	}
	s.WantErrnos(s.c.RemoveDirs(s.ctx, []string{"late", "late/sub"}), syscall.ENOTEMPTY, 0)
	s.WantGone("p/a", "late/sub")
	s.Want("full/sub/f", "x")
	s.Want("file", "x")
	for _, name := range []string{"p", "late", ufs.Staged("hidden/f", 9)} {
		stat(s.t, s.f.UFS, name)
	}
}
