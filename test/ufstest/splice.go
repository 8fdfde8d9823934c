package ufstest

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"

	"goosefs/ufs"
)

// Splicing is an upload whose filler is a [ufs.Splicer], with the bytes that it should have. After an error of the filler its calls do
// nothing, and Finish returns that error.
type Splicing struct {
	Draft   ufs.Draft
	Upload  string
	Receipt string
	Want    []byte

	t       testing.TB
	c       ufs.Changer
	filler  ufs.Filler
	splicer ufs.Splicer
	err     error
	ended   bool
}

// BeginSplicing begins an upload, which is canceled when the test ends. It skips the test if the kind cannot splice.
func BeginSplicing(t testing.TB, c ufs.Changer, name string, over ufs.Version) *Splicing {
	t.Helper()
	s := &Splicing{Draft: Draft(name, over), t: t, c: c}
	var err error
	s.Upload, err = c.Begin(t.Context(), s.Draft)
	must(t, err)
	s.filler, err = c.Fill(t.Context(), name, s.Upload)
	must(t, err)
	t.Cleanup(func() {
		s.abort()
		must(t, c.Cancel(context.WithoutCancel(t.Context()), s.Draft, s.Upload))
	})
	var able bool
	if s.splicer, able = s.filler.(ufs.Splicer); !able {
		t.Skip("does not apply: the kind cannot splice")
	}
	return s
}

// Write appends bytes.
func (s *Splicing) Write(data []byte) *Splicing {
	if s.Want = append(s.Want, data...); s.err == nil {
		_, s.err = s.filler.Write(data)
	}
	return s
}

// Skip appends zeros.
func (s *Splicing) Skip(n int) *Splicing {
	if s.Want = append(s.Want, make([]byte, n)...); s.err == nil {
		s.err = s.splicer.Skip(int64(n))
	}
	return s
}

// Splice appends a range of a file, whose bytes are data.
func (s *Splicing) Splice(from ufs.Object, data []byte, off, n int) *Splicing {
	if s.Want = append(s.Want, data[off:off+n]...); s.err == nil {
		s.err = s.splicer.Splice(s.t.Context(), from, int64(off), int64(n))
	}
	return s
}

// Finish ends the filler.
func (s *Splicing) Finish() error {
	if s.err != nil {
		s.abort()
		return s.err
	}
	s.ended = true
	s.Receipt, s.err = s.filler.Finish(s.t.Context())
	return s.err
}

func (s *Splicing) abort() {
	if !s.ended {
		s.ended = true
		s.filler.Abort()
	}
}

// Land finishes and completes the upload.
func (s *Splicing) Land() ufs.Object {
	s.t.Helper()
	must(s.t, s.Finish())
	info, err := s.c.Complete(s.t.Context(), s.Draft, s.Upload, s.Receipt)
	must(s.t, err)
	if info.Size != int64(len(s.Want)) {
		s.t.Fatalf("%s has %d bytes, want %d", s.Draft.Name, info.Size, len(s.Want))
	}
	return ufs.Object{Name: s.Draft.Name, Version: info.Version}
}

// Check wants the file to have the bytes that were appended.
func (s *Splicing) Check(u ufs.UFS) {
	s.t.Helper()
	info := stat(s.t, u, s.Draft.Name)
	if got, err := Read(s.t.Context(), u, s.Draft.Name, info.Version, 0, info.Size); err != nil || !bytes.Equal(got, s.Want) {
		s.t.Fatalf("%s has %d bytes, and not the %d that were appended: %v", s.Draft.Name, len(got), len(s.Want), err)
	}
}

// longRange is enough for a part of an upload to a bucket.
const longRange = 5<<20 + 7

func (s scene) splicing(name string, over ufs.Version) *Splicing {
	s.t.Helper()
	return BeginSplicing(s.t, s.c, name, over)
}

// land completes an upload twice, and checks the file.
func (s scene) land(w *Splicing) ufs.Object {
	s.t.Helper()
	must(s.t, w.Finish())
	_, err := s.c.Landed(s.ctx, w.Draft, w.Receipt)
	WantErrno(s.t, err, syscall.ENOENT)
	made := s.Complete(w.Draft, w.Upload, w.Receipt)
	s.Twice(made.Name, func() (ufs.Info, error) { return s.c.Landed(s.ctx, w.Draft, w.Receipt) })
	w.Check(s.f.UFS)
	return made
}

func (s scene) splice() {
	const name = "d/f ü%+?"
	data, short := Bytes(longRange), Bytes(1000)
	f, other := s.Theirs(name, string(data)), s.Theirs("other", string(short))

	appended := s.splicing(name, f.Version).Splice(f, data, 0, len(data)).Write(short)
	f, data = s.land(appended), appended.Want

	mixed := s.splicing(name, f.Version).Skip(3).Splice(other, short, 10, 900).Write([]byte("new")).Splice(f, data, 0, 0).Skip(0)
	mixed.Splice(f, data, 100, 50).Splice(f, data, 160, 50).Splice(f, data, 20, 50).Splice(other, short, 70, 5).Skip(4 << 20)
	mixed.Splice(f, data, 1, 1<<20).Splice(f, data, 2, 3<<20).Splice(f, data, 2+3<<20, len(data)-2-3<<20).Skip(70_000)
	f, data = s.land(mixed), mixed.Want

	s.land(s.splicing(name, f.Version).Splice(f, data, len(data)-70_010, 20))
	s.land(s.splicing("zeros", "").Skip(10))
	s.land(s.splicing("empty", "").Splice(other, short, len(short), 0))
}

// spliceMoved wants Splice to take the version from before a move if Open does.
func (s scene) spliceMoved() {
	w, data := s.splicing("g", ""), Bytes(longRange)
	old := s.Large("old", "", string(data))
	_, err := s.c.MoveFile(s.ctx, old, ufs.Object{Name: "f"})
	must(s.t, err)
	w.Splice(ufs.Object{Name: "f", Version: old.Version}, data, 0, len(data))
	if _, err := Read(s.ctx, s.f.UFS, "f", old.Version, 0, 1); err != nil {
		WantErrno(s.t, w.Finish(), ufs.Errno(err))
		return
	}
	s.land(w)
}

func (s scene) spliceStale() {
	data := []byte("the first")
	f := s.Theirs("f", string(data))
	s.Theirs("f", "the other")
	if s.f.Kept {
		s.land(s.splicing("g", "").Splice(f, data, 4, 5))
		return
	}
	WantErrno(s.t, s.splicing("g", "").splicer.Splice(s.ctx, f, 4, 5), syscall.ESTALE)
	s.f.Remove(s.t, "f")
	WantErrno(s.t, s.splicing("h", "").splicer.Splice(s.ctx, f, 4, 5), syscall.ENOENT)
}

// spliceWhileChanged has the owner replace the source after one range, and while others are taken. Only the old bytes may come of it.
func (s scene) spliceWhileChanged() {
	data := Bytes(longRange)
	for name, racing := range map[string]bool{"between": false, "beside": true} {
		f := s.Theirs(name, string(data))
		w := s.splicing(name+".copy", "").Splice(f, data, 0, len(data))
		var owner sync.WaitGroup
		owner.Go(func() { s.f.Put(s.t, name, bytes.Repeat([]byte("x"), len(data))) })
		if !racing {
			owner.Wait()
		}
		err := w.Splice(f, data, 1, len(data)-1).Write([]byte("new")).Splice(f, data, 5, 100).Finish()
		owner.Wait()
		if err != nil && !s.f.Kept {
			WantErrno(s.t, err, syscall.ESTALE)
			continue
		}
		must(s.t, err)
		s.Complete(w.Draft, w.Upload, w.Receipt)
		w.Check(s.f.UFS)
	}
}

func (s scene) spliceRefused() {
	f := s.Theirs("f", "ten bytes.")
	for _, bad := range []struct {
		from   ufs.Object
		off, n int64
	}{{f, -1, 1}, {f, 0, -1}, {f, 5, 6}, {f, 11, 0}, {ufs.Object{Name: "f"}, 0, 1}, {ufs.Object{Name: "../f", Version: f.Version}, 0, 1}} {
		WantErrno(s.t, s.splicing("g", "").splicer.Splice(s.ctx, bad.from, bad.off, bad.n), syscall.EINVAL)
	}
	WantErrno(s.t, s.splicing("g", "").splicer.Skip(-1), syscall.EINVAL)

	ended, cancel := context.WithCancel(s.ctx)
	cancel()
	if err := s.splicing("g", "").splicer.Splice(ended, f, 0, 1); !errors.Is(err, context.Canceled) {
		s.t.Errorf("Splice goes on after its end: %v", err)
	}
	w := s.splicing("g", "")
	w.abort()
	WantErrno(s.t, w.splicer.Splice(s.ctx, f, 0, 1), syscall.EBADF)
	WantErrno(s.t, w.splicer.Skip(1), syscall.EBADF)
}

// spliceCanceled wants a canceled upload not to be taken for a source that is gone.
func (s scene) spliceCanceled() {
	if s.f.Blocks {
		s.t.Skip("does not apply: blocks cannot be canceled")
	}
	w, data := s.splicing("g", ""), Bytes(longRange)
	f := s.Theirs("f", string(data))
	must(s.t, s.c.Cancel(s.ctx, w.Draft, w.Upload))
	for range 7 { // more parts than go up at once
		must(s.t, w.splicer.Splice(s.ctx, f, 0, longRange))
	}
	WantErrno(s.t, w.Finish(), syscall.ENOENT)
}
