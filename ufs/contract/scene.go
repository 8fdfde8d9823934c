package contract

import (
	"bytes"
	"context"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"goosefs/ufs"
)

// Scene is one test on one source. Its methods are the steps that tests share, and end the test if they fail.
type Scene struct {
	T       T
	UFS     ufs.UFS
	Changer ufs.Changer // the same source; nil: it cannot be changed
	Owner   Owner
	Kept    bool // the source may keep what was replaced or removed: it can then be read by its version

	mayNotAbort bool // its credentials may lack the right to abort uploads, without which files are stored all the same
}

// Owner is the other program, which changes the source behind the back of the UFS.
type Owner struct {
	Put           func(name string, data []byte) // also makes the directories above
	Mkdir, Remove func(name string)
}

func (s Scene) ctx() context.Context { return s.T.Context() }

func (s Scene) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatalf("%v", err)
	}
}

// Stat describes a name that must exist.
func (s Scene) Stat(name string) ufs.Info {
	s.T.Helper()
	info, err := s.UFS.Stat(s.ctx(), name)
	s.must(err)
	return info
}

// WantOld wants a range of a version that was replaced or removed to be refused or, where it is kept, to be what it was.
func (s Scene) WantOld(name string, old ufs.Info, data []byte, off, n int64, errnos ...syscall.Errno) {
	s.T.Helper()
	got, err := Read(s.ctx(), s.UFS, name, old.Version, off, n)
	if s.Kept && err == nil {
		if !bytes.Equal(got, data[off:off+n]) {
			s.T.Errorf("the old version of %s: other bytes", name)
		}
		return
	}
	WantErrno(s.T, err, errnos...)
}

// Twice makes a call and repeats it. Both must give the version that Stat and List give.
func (s Scene) Twice(name string, call func() (ufs.Info, error)) ufs.Object {
	s.T.Helper()
	first, err := call()
	s.must(err)
	again, err := call()
	s.must(err)
	listed, err := Collect(s.ctx(), s.UFS, ufs.Parent(name))
	s.must(err)
	for _, info := range []ufs.Info{again, s.Stat(name), listed[ufs.Base(name)]} {
		if info.Version != first.Version || info.Size != first.Size || info.Name != first.Name {
			s.T.Fatalf("%s was described as %+v, then as %+v", name, first, info)
		}
	}
	return ufs.Object{Name: name, Version: first.Version}
}

// Put writes a short file, twice.
func (s Scene) Put(name string, over ufs.Version, text string) ufs.Object {
	s.T.Helper()
	d := Draft(name, over)
	return s.Twice(name, func() (ufs.Info, error) { return s.Changer.PutFile(s.ctx(), d, []byte(text)) })
}

// Theirs has the owner write a file.
func (s Scene) Theirs(name, text string) ufs.Object {
	s.T.Helper()
	s.Owner.Put(name, []byte(text))
	return ufs.Object{Name: name, Version: s.Stat(name).Version}
}

// Fill begins an upload and sends its bytes.
func (s Scene) Fill(d ufs.Draft, text string) (upload, receipt string) {
	s.T.Helper()
	upload, err := s.Changer.Begin(s.ctx(), d)
	s.must(err)
	w, err := s.Changer.Fill(s.ctx(), d.Name, upload)
	s.must(err)
	_, err = w.Write([]byte(text))
	s.must(err)
	receipt, err = w.Finish(s.ctx())
	s.must(err)
	return upload, receipt
}

// Complete completes an upload, twice.
func (s Scene) Complete(d ufs.Draft, upload, receipt string) ufs.Object {
	s.T.Helper()
	return s.Twice(d.Name, func() (ufs.Info, error) { return s.Changer.Complete(s.ctx(), d, upload, receipt) })
}

// Large writes a file as an upload.
func (s Scene) Large(name string, over ufs.Version, text string) ufs.Object {
	s.T.Helper()
	d := Draft(name, over)
	upload, receipt := s.Fill(d, text)
	return s.Complete(d, upload, receipt)
}

// Want wants a file to hold a text.
func (s Scene) Want(name, text string) {
	s.T.Helper()
	info := s.Stat(name)
	got, err := Read(s.ctx(), s.UFS, name, info.Version, 0, info.Size)
	if err != nil || !bytes.Equal(got, []byte(text)) {
		s.T.Fatalf("%s has %.40q, want %.40q: %v", name, got, text, err)
	}
}

// WantGone wants nothing to have these names.
func (s Scene) WantGone(names ...string) {
	s.T.Helper()
	for _, name := range names {
		_, err := s.UFS.Stat(s.ctx(), name)
		WantErrno(s.T, err, syscall.ENOENT)
	}
}

// WantClean wants a directory to hold nothing, hidden or not, but these files.
func (s Scene) WantClean(dir string, files ...string) {
	s.T.Helper()
	for _, name := range files {
		s.must(s.Changer.RemoveFiles(s.ctx(), []ufs.Object{{Name: name, Version: s.Stat(name).Version}})[0])
	}
	s.must(s.Changer.RemoveDirs(s.ctx(), []string{dir})[0])
	s.WantGone(dir)
}

// WantErrnos wants one errno for each error.
func (s Scene) WantErrnos(errs []error, want ...syscall.Errno) {
	s.T.Helper()
	if !slices.EqualFunc(errs, want, func(err error, errno syscall.Errno) bool { return ufs.Errno(err) == errno }) {
		s.T.Fatalf("errors %v, want %v", errs, want)
	}
}

// WantAttributes wants a mode and a time, if the source keeps those.
func (s Scene) WantAttributes(name string, mode fs.FileMode, modified time.Time) {
	s.T.Helper()
	if _, able := s.Changer.(ufs.Attributer); !able {
		return
	}
	if info := s.Stat(name); info.Mode != mode || !info.ModTime.Equal(modified) {
		s.T.Fatalf("%s has %v and %v, want %v and %v", name, info.Mode, info.ModTime, mode, modified)
	}
}

// Move moves a file to its end.
func (s Scene) Move(from, to ufs.Object) ufs.Object {
	s.T.Helper()
	call := func() (ufs.Info, error) { return s.Changer.MoveFile(s.ctx(), from, to) }
	moved := s.Twice(to.Name, call)
	if s.Changer.Copies() {
		s.Stat(from.Name)
		s.must(s.Changer.RemoveFiles(s.ctx(), []ufs.Object{from})[0])
		s.Twice(to.Name, call)
	}
	s.WantGone(from.Name)
	s.Twice(to.Name, func() (ufs.Info, error) { return s.Changer.Moved(s.ctx(), to.Name, from.Version) })
	return moved
}
