package draft

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/ufs/uploads"
)

const part = 10

// fake is a file and a leader whose bucket takes every part at once.
type fake struct {
	follows bool

	mu        sync.Mutex
	refusal   error
	recalled  bool
	sent      []uploads.Part
	staged    map[int64]bool
	next      int64
	aborted   int
	published int
}

func (f *fake) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fake) MakeRoom(context.Context, int64) wire.RoomProgress { return wire.NothingPending }
func (f *fake) Refused(err error) bool                            { return errors.Is(err, syscall.ENOSPC) }
func (f *fake) Discard(id int64)                                  { f.locked(func() { delete(f.staged, id) }) }
func (f *fake) Publish()                                          { f.locked(func() { f.published++; f.recalled = false }) }

func (f *fake) Begin(context.Context) (uint64, uploads.Layout, error) {
	return 1, uploads.Layout{First: part, Follows: f.follows}, nil
}

func (f *fake) Stage(context.Context, extent.Span) (id int64, _ error) {
	f.locked(func() { f.next++; id = 100 + f.next; f.staged[id] = true })
	return id, nil
}

func (f *fake) AbortEarly(context.Context, int64, uint64) error {
	f.locked(func() { f.aborted++ })
	return nil
}

func (f *fake) SendEarly(_ context.Context, _ string, e *uploads.Early) (ended []uploads.Part, err error) {
	time.Sleep(time.Millisecond)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refusal != nil {
		return nil, f.refusal
	}
	for _, p := range e.Parts {
		p.Receipt = "r"
		f.sent, ended = append(f.sent, p), append(ended, p)
	}
	e.Status = uploads.Status{Pinned: e.Pin, Recalled: f.recalled}
	return ended, nil
}

// through returns an upload that has sent the whole parts of 45 bytes, of which 20 are published.
func through(t *testing.T, follows bool) (*fake, *upload) {
	f := &fake{follows: follows, staged: map[int64]bool{}}
	u := beginUpload(f, f, 7)
	t.Cleanup(func() {
		u.End(errUploadDropped)
		time.Sleep(time.Second)
		f.locked(func() {
			if len(f.staged) > 0 || f.aborted == 0 {
				t.Errorf("%d parts stay staged after %d aborts", len(f.staged), f.aborted)
			}
		})
	})
	u.AwaitBegun()
	u.GoThrough(100)
	u.Show(uploadView{Written: extent.Span{From: 20, To: 45}, Version: uploadSource{9, extent.Span{To: 20}}})
	u.Drain()
	return f, u
}

func TestOnlyAPinnedUploadReleases(t *testing.T) {
	for follows, want := range map[bool]extent.Spans{true: {{From: 20, To: 40}}, false: nil} {
		synctest.Test(t, func(t *testing.T) {
			f, u := through(t, follows)
			if got := u.Releasable(); got != nil {
				t.Errorf("%v before the pin", got)
			}
			u.Pin()
			if got := u.Releasable(); !slices.Equal(got, want) {
				t.Errorf("with masters that follow (%t): %v, want %v", follows, got, want)
			}
			if ofVersion := slices.ContainsFunc(f.sent, func(p uploads.Part) bool { return p.Source == 9 }); ofVersion != follows {
				t.Errorf("with masters that follow (%t), the parts are %v", follows, f.sent)
			}
		})
	}
}

func TestDisplacedUploadIsRenewedAFewTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, u := through(t, true)
		f.locked(func() { f.refusal = syscall.ENOSPC })
		var tries int
		for before := (*upload)(nil); u != before; before, u = u, u.Renew() {
			u.AwaitBegun()
			u.GoThrough(100)
			u.Pin()
			if tries++; u.Releasable() != nil || !errors.Is(u.Err(), errUploadLost) {
				t.Errorf("it releases %v, and has ended with %v", u.Releasable(), u.Err())
			}
		}
		if tries != 1+mostRenewals {
			t.Errorf("%d uploads", tries)
		}
	})
}

func TestPinnedUploadWaitsOutAnOutageAndHearsItsRecall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, u := through(t, true)
		u.Pin()
		f.locked(func() { f.refusal = syscall.EIO })
		time.Sleep(pinnedPatience / 2)
		f.locked(func() { f.refusal, f.recalled = nil, true })
		time.Sleep(2 * pollEvery)
		f.locked(func() {
			if f.published != 1 || u.State() != uploadThrough {
				t.Errorf("published %d times, in state %d", f.published, u.State())
			}
			f.refusal = syscall.EIO
		})
		time.Sleep(2 * pinnedPatience)
		if !errors.Is(u.Err(), syscall.EIO) {
			t.Errorf("it has ended with %v", u.Err())
		}
	})
}

func TestChangedPartIsStagedAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, u := through(t, true)
		u.Change(15, 16)
		named := u.Seal(t.Context(), 45)
		var sources []bool
		for _, p := range named.Parts {
			sources = append(sources, p.Source == 9)
		}
		if !slices.Equal(sources, []bool{true, false, false, false, false}) || named.Parts[4].Size != 5 || u.State() != uploadSealed {
			t.Errorf("it names %v, in state %d", named.Parts, u.State())
		}
	})
}
