package ufstest

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/contract"
)

// RunChanger runs the suite of a [ufs.Changer]; open makes a fresh, empty source each time. Every call that succeeds is made twice, as
// after a lost answer. The owner is the other program.
func RunChanger(t *testing.T, open func(t *testing.T) Fixture) {
	for _, test := range changerTests() {
		t.Run(test.name, func(t *testing.T) {
			f := open(t)
			if why := f.Cannot[test.name]; why != "" {
				t.Skip("does not apply: " + why)
			}
			test.run(scene{Scene: f.scene(t), t: t, ctx: t.Context(), f: f, c: f.UFS.(ufs.Changer)})
		})
	}
}

type changerTest struct {
	name string
	run  func(s scene)
}

func changerTests() []changerTest {
	tests := []changerTest{
		{"UploadConflict", scene.uploadConflict},
		{"CancelUpload", scene.cancelUpload}, {"UploadFollows", scene.uploadFollows}, {"PutDir", scene.putDir},
		{"MoveDirConflict", scene.moveDirConflict},
		{"RemoveMoved", scene.removeMoved}, {"RemoveDirs", scene.removeDirs},
		{"Splice", scene.splice}, {"SpliceMoved", scene.spliceMoved}, {"SpliceStale", scene.spliceStale}, {"SpliceWhileChanged", scene.spliceWhileChanged},
		{"SpliceRefused", scene.spliceRefused}, {"SpliceCanceled", scene.spliceCanceled},
		{"Attributes", scene.attributes}, {"Ended", scene.ended}, {"Strict", scene.strict},
	}
	for _, test := range contract.ChangeTests() {
		tests = append(tests, changerTest{test.Name, func(s scene) { test.Run(s.Scene) }})
	}
	return tests
}

// scene is one test of a Changer.
type scene struct {
	contract.Scene
	t   testing.TB
	ctx context.Context
	f   Fixture
	c   ufs.Changer
}

// Of strict calls that name the same version, only the first succeeds.
func (s scene) strict() {
	fails := func(what string, err error, want syscall.Errno) {
		s.t.Helper()
		if ufs.Errno(err) != want {
			s.t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	draft := func(over ufs.Version) ufs.Draft {
		d := Draft("d/f", over)
		d.Strict = true
		return d
	}
	first, err := s.c.PutFile(s.ctx, draft(""), []byte("first"))
	must(s.t, err)
	file := ufs.Object{Name: "d/f", Version: first.Version, Strict: true}
	must(s.t, s.c.RemoveFiles(s.ctx, []ufs.Object{file})[0])
	fails("a second removal", s.c.RemoveFiles(s.ctx, []ufs.Object{file})[0], syscall.ENOENT)

	_, err = s.c.PutFile(s.ctx, draft(file.Version), []byte("second"))
	fails("a put over a file that is gone", err, syscall.ESTALE)
	d := draft(file.Version)
	upload, receipt := s.Fill(d, "third")
	_, err = s.c.Complete(s.ctx, d, upload, receipt)
	fails("an upload over a file that is gone", err, syscall.ESTALE)
	must(s.t, s.c.Cancel(s.ctx, d, upload))
	s.WantGone("d/f")
}

func (s scene) uploadConflict() {
	old := s.Put("d/f", "", "old")
	for _, over := range []ufs.Version{old.Version, ""} {
		d := Draft("d/f", over)
		upload, receipt := s.Fill(d, "ours")
		theirs := s.Theirs("d/f", "them")
		_, err := s.c.Complete(s.ctx, d, upload, receipt)
		WantErrno(s.t, err, syscall.EEXIST)
		_, err = s.c.Landed(s.ctx, d, receipt)
		WantErrno(s.t, err, syscall.ENOENT)
		s.Want("d/f", "them")
		d.Over = theirs.Version // the upload is still there
		if s.f.Blocks {
			upload, receipt = s.Fill(d, "ours")
		}
		s.Complete(d, upload, receipt)
		s.Want("d/f", "ours")
	}
	s.WantClean("d", "d/f")
}

func (s scene) cancelUpload() {
	must(s.t, s.c.PutDir(s.ctx, "d", 0o755))
	d := Draft("d/f", "")
	if s.f.Blocks {
		s.cancelBlocks(d)
		return
	}
	finish := func(w ufs.Filler, err error) error {
		if err != nil {
			return err
		}
		if _, err := w.Write([]byte("late")); err != nil {
			w.Abort()
			return err
		}
		_, err = w.Finish(s.ctx)
		return err
	}
	early, err := s.c.Begin(s.ctx, d)
	must(s.t, err)
	w, err := s.c.Fill(s.ctx, d.Name, early)
	must(s.t, err)
	must(s.t, s.c.Cancel(s.ctx, d, early))
	WantErrno(s.t, finish(w, nil), syscall.ENOENT)

	late, err := s.c.Begin(s.ctx, d)
	must(s.t, err)
	must(s.t, s.c.Cancel(s.ctx, d, late))
	next, err := s.c.Begin(s.ctx, d)
	must(s.t, err)
	WantErrno(s.t, finish(s.c.Fill(s.ctx, d.Name, late)), syscall.ENOENT) // the next try's upload is not the late worker's
	w, err = s.c.Fill(s.ctx, d.Name, next)
	must(s.t, err)
	w.Abort()
	must(s.t, s.c.Cancel(s.ctx, d, next))

	upload, receipt := s.Fill(d, "bytes")
	for range 2 {
		must(s.t, s.c.Cancel(s.ctx, d, upload))
	}
	_, err = s.c.Complete(s.ctx, d, upload, receipt)
	WantErrno(s.t, err, syscall.ENOENT)
	if !s.c.Copies() {
		s.Fill(d, "its handle is lost")
	}
	must(s.t, s.c.Cancel(s.ctx, d, ""))
	s.WantClean("d")
}

// cancelBlocks wants the bytes of a canceled upload, also late ones, to show nowhere.
func (s scene) cancelBlocks(d ufs.Draft) {
	canceled, err := s.c.Begin(s.ctx, d)
	must(s.t, err)
	late, err := s.c.Fill(s.ctx, d.Name, canceled)
	must(s.t, err)
	must(s.t, s.c.Cancel(s.ctx, d, canceled))
	upload, receipt := s.Fill(d, "next")
	_, err = late.Write([]byte("late"))
	must(s.t, err)
	must(s.t, errorOf(late.Finish(s.ctx)))
	s.WantGone(d.Name)
	s.Complete(d, upload, receipt)
	s.Want(d.Name, "next")
	s.WantClean("d", d.Name)
}

func (s scene) uploadFollows() {
	s.Put("d/other", "", "x")
	d := Draft("d/f", "")
	upload, err := s.c.Begin(s.ctx, d)
	must(s.t, err)
	w, err := s.c.Fill(s.ctx, d.Name, upload)
	must(s.t, err)
	must(s.t, s.c.MoveDir(s.ctx, "d", "e", nil))
	_, err = w.Write([]byte("bytes"))
	must(s.t, err)
	receipt, err := w.Finish(s.ctx)
	must(s.t, err)
	d.Name = "e/f"
	if !s.c.Copies() {
		s.Complete(d, upload, receipt)
		s.Want("e/f", "bytes")
		s.WantClean("e", "e/f", "e/other")
		return
	}
	_, err = s.c.Complete(s.ctx, d, upload, receipt)
	WantErrno(s.t, err, syscall.ENOENT)
	must(s.t, s.c.Cancel(s.ctx, d, upload))
	s.WantGone("d/f", "e/f")
}

func (s scene) putDir() {
	for range 2 {
		must(s.t, s.c.PutDir(s.ctx, "a/b/c", 0o770))
	}
	if info := stat(s.t, s.f.UFS, "a/b/c"); !info.Dir || !s.f.wantMode(info.Mode, 0o770) {
		s.t.Fatalf("%+v", info)
	}
	if s.c.Copies() {
		return
	}
	s.Theirs("file", "x")
	WantErrno(s.t, s.c.PutDir(s.ctx, "file", 0o755), syscall.EEXIST)
	WantErrno(s.t, s.c.PutDir(s.ctx, "file/d", 0o755), syscall.ENOTDIR)
	_, err := s.c.PutFile(s.ctx, Draft("a", ""), nil)
	WantErrno(s.t, err, syscall.EEXIST)
}

func (s scene) attributes() {
	a, able := s.c.(ufs.Attributer)
	if !able {
		s.t.Skip("does not apply: the kind keeps no attributes")
	}
	f, at := s.Put("d/f", "", "x"), time.UnixMilli(1_400_000_000_250)
	set := s.Twice("d/f", func() (ufs.Info, error) { return a.SetAttributes(s.ctx, f, new(fs.FileMode(0o604)), time.Time{}) })
	s.Twice("d/f", func() (ufs.Info, error) { return a.SetAttributes(s.ctx, f, nil, at) })
	s.WantAttributes("d/f", 0o604, at)
	_, err := a.SetAttributes(s.ctx, ufs.Object{Name: "d"}, new(fs.FileMode(0o750)), at)
	must(s.t, err)
	if info := stat(s.t, s.f.UFS, "d"); info.Mode != 0o750 || !info.ModTime.Equal(at) {
		s.t.Fatalf("%+v", info)
	}
	s.Theirs("d/f", "theirs")
	for _, o := range []ufs.Object{set, {Name: "d/f"}, {Name: "d", Version: set.Version}} {
		_, err = a.SetAttributes(s.ctx, o, new(fs.FileMode(0o700)), at)
		WantErrno(s.t, err, syscall.ESTALE)
	}
	_, err = a.SetAttributes(s.ctx, ufs.Object{Name: "none"}, nil, at)
	WantErrno(s.t, err, syscall.ENOENT)
}

func (s scene) ended() {
	f := s.Put("d/f", "", "x")
	must(s.t, s.c.PutDir(s.ctx, "empty", 0o755))
	d := Draft("d/f", f.Version)
	upload, receipt := s.Fill(d, "uploaded")
	for name, call := range map[string]func(context.Context) error{
		"PutFile": func(ctx context.Context) error {
			return errorOf(s.c.PutFile(ctx, Draft("d/f", f.Version), []byte("new")))
		},
		"Begin":       func(ctx context.Context) error { return errorOf(s.c.Begin(ctx, Draft("d/g", ""))) },
		"Complete":    func(ctx context.Context) error { return errorOf(s.c.Complete(ctx, d, upload, receipt)) },
		"MoveFile":    func(ctx context.Context) error { return errorOf(s.c.MoveFile(ctx, f, ufs.Object{Name: "g"})) },
		"PutDir":      func(ctx context.Context) error { return s.c.PutDir(ctx, "g", 0o755) },
		"MoveDir":     func(ctx context.Context) error { return s.c.MoveDir(ctx, "d", "g", nil) },
		"RemoveFiles": func(ctx context.Context) error { return s.c.RemoveFiles(ctx, []ufs.Object{f})[0] },
		"RemoveDirs":  func(ctx context.Context) error { return s.c.RemoveDirs(ctx, []string{"empty"})[0] },
	} {
		ctx, cancel := context.WithCancel(s.ctx)
		if err := call(ufs.WithGuard(ctx, cancel)); !errors.Is(err, context.Canceled) {
			s.t.Errorf("%s, ended by its guard: %v", name, err)
		}
		if cancel(); !errors.Is(call(ctx), context.Canceled) {
			s.t.Errorf("%s goes on after its end", name)
		}
	}
	must(s.t, s.c.Cancel(s.ctx, d, upload))
	s.Want("d/f", "x")
	s.WantGone("g")
}

func errorOf[T any](_ T, err error) error { return err }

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
