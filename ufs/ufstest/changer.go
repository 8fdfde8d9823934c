package ufstest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"testing"
	"time"

	"goosefs/ufs"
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
			test.run(scene{t: t, ctx: t.Context(), f: f, c: f.UFS.(ufs.Changer)})
		})
	}
}

type changerTest struct {
	name string
	run  func(s scene)
}

func changerTests() []changerTest {
	return []changerTest{
		{"PutFile", scene.putFile}, {"PutConflict", scene.putConflict}, {"Upload", scene.upload}, {"UploadConflict", scene.uploadConflict},
		{"CancelUpload", scene.cancelUpload}, {"UploadFollows", scene.uploadFollows}, {"PutDir", scene.putDir},
		{"MoveFile", scene.moveFile}, {"MoveConflict", scene.moveConflict}, {"MoveDir", scene.moveDir}, {"MoveDirConflict", scene.moveDirConflict},
		{"RemoveMoved", scene.removeMoved}, {"RemoveFiles", scene.removeFiles}, {"RemoveDirs", scene.removeDirs},
		{"Splice", scene.splice}, {"SpliceMoved", scene.spliceMoved}, {"SpliceStale", scene.spliceStale}, {"SpliceWhileChanged", scene.spliceWhileChanged},
		{"SpliceRefused", scene.spliceRefused}, {"SpliceCanceled", scene.spliceCanceled},
		{"Attributes", scene.attributes}, {"Ended", scene.ended}, {"Strict", scene.strict},
	}
}

// scene is one test of a Changer.
type scene struct {
	t   testing.TB
	ctx context.Context
	f   Fixture
	c   ufs.Changer
}

// Draft is that of a new write.
func Draft(name string, over ufs.Version) ufs.Draft {
	return ufs.Draft{Name: name, Over: over, Token: rand.Text(), Size: -1, Mode: 0o640, ModTime: time.Unix(1_500_000_000, 0)}
}

// twice makes a call and repeats it. Both must give the version that Stat and List give.
func (s scene) twice(name string, call func() (ufs.Info, error)) ufs.Object {
	s.t.Helper()
	first, err := call()
	must(s.t, err)
	again, err := call()
	must(s.t, err)
	listed, err := Collect(s.ctx, s.f.UFS, ufs.Parent(name))
	must(s.t, err)
	for _, info := range []ufs.Info{again, stat(s.t, s.f.UFS, name), listed[ufs.Base(name)]} {
		if info.Version != first.Version || info.Size != first.Size || info.Name != first.Name {
			s.t.Fatalf("%s was described as %+v, then as %+v", name, first, info)
		}
	}
	return ufs.Object{Name: name, Version: first.Version}
}

func (s scene) put(name string, over ufs.Version, text string) ufs.Object {
	s.t.Helper()
	d := Draft(name, over)
	return s.twice(name, func() (ufs.Info, error) { return s.c.PutFile(s.ctx, d, []byte(text)) })
}

// theirs has the owner write a file.
func (s scene) theirs(name, text string) ufs.Object {
	s.t.Helper()
	s.f.Put(s.t, name, []byte(text))
	return ufs.Object{Name: name, Version: stat(s.t, s.f.UFS, name).Version}
}

func (s scene) fill(d ufs.Draft, text string) (upload, receipt string) {
	s.t.Helper()
	upload, err := s.c.Begin(s.ctx, d)
	must(s.t, err)
	w, err := s.c.Fill(s.ctx, d.Name, upload)
	must(s.t, err)
	_, err = w.Write([]byte(text))
	must(s.t, err)
	receipt, err = w.Finish(s.ctx)
	must(s.t, err)
	return upload, receipt
}

func (s scene) complete(d ufs.Draft, upload, receipt string) ufs.Object {
	s.t.Helper()
	return s.twice(d.Name, func() (ufs.Info, error) { return s.c.Complete(s.ctx, d, upload, receipt) })
}

// large writes a file as an upload.
func (s scene) large(name string, over ufs.Version, text string) ufs.Object {
	s.t.Helper()
	d := Draft(name, over)
	upload, receipt := s.fill(d, text)
	return s.complete(d, upload, receipt)
}

func (s scene) want(name, text string) {
	s.t.Helper()
	info := stat(s.t, s.f.UFS, name)
	got, err := Read(s.ctx, s.f.UFS, name, info.Version, 0, info.Size)
	if err != nil || !bytes.Equal(got, []byte(text)) {
		s.t.Fatalf("%s has %.40q, want %.40q: %v", name, got, text, err)
	}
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
	upload, receipt := s.fill(d, "third")
	_, err = s.c.Complete(s.ctx, d, upload, receipt)
	fails("an upload over a file that is gone", err, syscall.ESTALE)
	must(s.t, s.c.Cancel(s.ctx, d, upload))
	s.wantGone("d/f")
}

func (s scene) wantGone(names ...string) {
	s.t.Helper()
	for _, name := range names {
		_, err := s.f.UFS.Stat(s.ctx, name)
		WantErrno(s.t, err, syscall.ENOENT)
	}
}

// wantClean wants a directory to hold nothing, hidden or not, but these files.
func (s scene) wantClean(dir string, files ...string) {
	s.t.Helper()
	for _, name := range files {
		must(s.t, s.c.RemoveFiles(s.ctx, []ufs.Object{{Name: name, Version: stat(s.t, s.f.UFS, name).Version}})[0])
	}
	must(s.t, s.c.RemoveDirs(s.ctx, []string{dir})[0])
	s.wantGone(dir)
}

func (s scene) wantErrnos(errs []error, want ...syscall.Errno) {
	s.t.Helper()
	if !slices.EqualFunc(errs, want, func(err error, errno syscall.Errno) bool { return ufs.Errno(err) == errno }) {
		s.t.Fatalf("errors %v, want %v", errs, want)
	}
}

func (s scene) wantAttributes(name string, mode fs.FileMode, modified time.Time) {
	s.t.Helper()
	if _, able := s.c.(ufs.Attributer); !able {
		return
	}
	if info := stat(s.t, s.f.UFS, name); info.Mode != mode || !info.ModTime.Equal(modified) {
		s.t.Fatalf("%s has %v and %v, want %v and %v", name, info.Mode, info.ModTime, mode, modified)
	}
}

func (s scene) putFile() {
	first := s.put("a/b ü%+/f", "", "one")
	s.want(first.Name, "one")
	s.wantAttributes(first.Name, 0o640, Draft("", "").ModTime)
	second := s.put(first.Name, first.Version, "second")
	s.want(first.Name, "second")
	s.f.Remove(s.t, first.Name)
	third := s.put(first.Name, second.Version, "") // a target that is gone is no conflict
	s.want(first.Name, "")
	s.put(first.Name, third.Version, "four")
	s.theirs("same", "bytes")
	s.put("same", "", "bytes")
	s.wantClean("a/b ü%+", first.Name)
}

func (s scene) putConflict() {
	for i := range 3 { // a store may be trusted later
		name := fmt.Sprint("d/f", i)
		ours := s.put(name, s.put(name, "", "old").Version, "ours")
		s.theirs(name, "them")
		for _, over := range []ufs.Version{"", ours.Version} {
			_, err := s.c.PutFile(s.ctx, Draft(name, over), []byte("more"))
			WantErrno(s.t, err, syscall.EEXIST)
			s.want(name, "them")
		}
	}
	s.wantClean("d", "d/f0", "d/f1", "d/f2")
}

func (s scene) upload() {
	var over ufs.Version
	for _, text := range []string{"short", "", string(Bytes(5<<20 + 3))} {
		d := Draft("d/f", over)
		upload, receipt := s.fill(d, text)
		if over == "" {
			s.wantGone(d.Name)
		}
		_, err := s.c.Landed(s.ctx, d, receipt)
		WantErrno(s.t, err, syscall.ENOENT)
		over = s.complete(d, upload, receipt).Version
		s.twice(d.Name, func() (ufs.Info, error) { return s.c.Landed(s.ctx, d, receipt) })
		if err := s.c.Cancel(s.ctx, d, upload); !s.f.mayNotAbort || !ufs.Refused(err) {
			must(s.t, err)
		}
		s.want(d.Name, text)
		s.wantAttributes(d.Name, d.Mode, d.ModTime)
	}
	s.wantClean("d", "d/f")
}

func (s scene) uploadConflict() {
	old := s.put("d/f", "", "old")
	for _, over := range []ufs.Version{old.Version, ""} {
		d := Draft("d/f", over)
		upload, receipt := s.fill(d, "ours")
		theirs := s.theirs("d/f", "them")
		_, err := s.c.Complete(s.ctx, d, upload, receipt)
		WantErrno(s.t, err, syscall.EEXIST)
		_, err = s.c.Landed(s.ctx, d, receipt)
		WantErrno(s.t, err, syscall.ENOENT)
		s.want("d/f", "them")
		d.Over = theirs.Version // the upload is still there
		if s.f.Blocks {
			upload, receipt = s.fill(d, "ours")
		}
		s.complete(d, upload, receipt)
		s.want("d/f", "ours")
	}
	s.wantClean("d", "d/f")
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

	upload, receipt := s.fill(d, "bytes")
	for range 2 {
		must(s.t, s.c.Cancel(s.ctx, d, upload))
	}
	_, err = s.c.Complete(s.ctx, d, upload, receipt)
	WantErrno(s.t, err, syscall.ENOENT)
	if !s.c.Copies() {
		s.fill(d, "its handle is lost")
	}
	must(s.t, s.c.Cancel(s.ctx, d, ""))
	s.wantClean("d")
}

// cancelBlocks wants the bytes of a canceled upload, also late ones, to show nowhere.
func (s scene) cancelBlocks(d ufs.Draft) {
	canceled, err := s.c.Begin(s.ctx, d)
	must(s.t, err)
	late, err := s.c.Fill(s.ctx, d.Name, canceled)
	must(s.t, err)
	must(s.t, s.c.Cancel(s.ctx, d, canceled))
	upload, receipt := s.fill(d, "next")
	_, err = late.Write([]byte("late"))
	must(s.t, err)
	must(s.t, errorOf(late.Finish(s.ctx)))
	s.wantGone(d.Name)
	s.complete(d, upload, receipt)
	s.want(d.Name, "next")
	s.wantClean("d", d.Name)
}

func (s scene) uploadFollows() {
	s.put("d/other", "", "x")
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
		s.complete(d, upload, receipt)
		s.want("e/f", "bytes")
		s.wantClean("e", "e/f", "e/other")
		return
	}
	_, err = s.c.Complete(s.ctx, d, upload, receipt)
	WantErrno(s.t, err, syscall.ENOENT)
	must(s.t, s.c.Cancel(s.ctx, d, upload))
	s.wantGone("d/f", "e/f")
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
	s.theirs("file", "x")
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
	f, at := s.put("d/f", "", "x"), time.UnixMilli(1_400_000_000_250)
	set := s.twice("d/f", func() (ufs.Info, error) { return a.SetAttributes(s.ctx, f, new(fs.FileMode(0o604)), time.Time{}) })
	s.twice("d/f", func() (ufs.Info, error) { return a.SetAttributes(s.ctx, f, nil, at) })
	s.wantAttributes("d/f", 0o604, at)
	_, err := a.SetAttributes(s.ctx, ufs.Object{Name: "d"}, new(fs.FileMode(0o750)), at)
	must(s.t, err)
	if info := stat(s.t, s.f.UFS, "d"); info.Mode != 0o750 || !info.ModTime.Equal(at) {
		s.t.Fatalf("%+v", info)
	}
	s.theirs("d/f", "theirs")
	for _, o := range []ufs.Object{set, {Name: "d/f"}, {Name: "d", Version: set.Version}} {
		_, err = a.SetAttributes(s.ctx, o, new(fs.FileMode(0o700)), at)
		WantErrno(s.t, err, syscall.ESTALE)
	}
	_, err = a.SetAttributes(s.ctx, ufs.Object{Name: "none"}, nil, at)
	WantErrno(s.t, err, syscall.ENOENT)
}

func (s scene) ended() {
	f := s.put("d/f", "", "x")
	must(s.t, s.c.PutDir(s.ctx, "empty", 0o755))
	d := Draft("d/f", f.Version)
	upload, receipt := s.fill(d, "uploaded")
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
	s.want("d/f", "x")
	s.wantGone("g")
}

func errorOf[T any](_ T, err error) error { return err }
