package client

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/wire"
)

// Observer is what a [Session] notifies of changes.
type Observer interface {
	// Changed is called from one goroutine with the paths that have changed, and the numbers of such files and directories. A directory stands
	// for what is in it too, unless it directly follows one of its entries. Any call without lost says that the stream is up. lost says that it
	// has broken, so that anything may have changed. It must not wait.
	Changed(paths []string, files []int64, lost bool)
	// Settle returns when nothing is shown any more of what Changed has named so far. Other clients wait for that.
	Settle(ctx context.Context)
}

// Session tells a mount of the changes that it has subscribed to. The masters answer a change only when the mount has taken note of it, or its
// lease has ended. And they keep the bytes of the files that it says are open.
type Session struct {
	fs       *FS
	id       uint64
	observer Observer
	began    time.Time
	dropped  *wire.DroppedLedger

	leased   atomic.Int64 // until when, as a duration since began
	unbroken atomic.Int64 // since when the lease has had no gap, likewise

	mu          sync.Mutex
	open        map[int64]int  // how often, by number
	unreported  map[int64]bool // files that were opened or closed since the last report, and whether the leader takes them for open
	deleting    []int64        // pending deletes of the leader
	ownDeletes  []int64        // and of this mount
	deleteEnded chan struct{}  // closed and replaced when a pending delete may have ended
	current     *sessionStream // nil: there is none

	// See subscriptions.go and session_writers.go. The leader has confirmed these on the current stream, or gets them in the first report.
	interest    Interest // it does not change once the session runs
	subscribed  wire.SubscriptionSet
	writing     map[int64]time.Time // when each file was last seen open, by number
	created     []int64             // of those, the ones that only their create has registered
	nameChanges uint64              // as of the last notice
}

// NewSession prepares a session. Its id stays the same for all processes that serve one mount.
func (f *FS) NewSession(id uint64, o Observer) *Session {
	s := &Session{
		fs: f, id: id, observer: o, began: time.Now(),
		open: map[int64]int{}, unreported: map[int64]bool{}, deleteEnded: make(chan struct{}), writing: map[int64]time.Time{},
	}
	s.dropped = wire.NewDroppedLedger(s.deliverDropped)
	return s
}

// Leased reports whether the masters still wait for this mount before they answer a change.
func (s *Session) Leased() bool {
	return time.Since(s.began) < time.Duration(s.leased.Load())
}

// LeasedSince reports whether [Session.Leased] has been true all the time since a moment.
func (s *Session) LeasedSince(t time.Time) bool {
	return s.Leased() && t.Sub(s.began) >= time.Duration(s.unbroken.Load())
}

// LeasedWithin reports whether the mount has had a lease at most so long ago. A new session counts as having had one at its start.
func (s *Session) LeasedWithin(d time.Duration) bool {
	return time.Since(s.began) < time.Duration(s.leased.Load())+d
}

// deleteWait bounds the wait for a removal, which may itself wait for an under file system, as for the copy of a large file. An open that
// has given up may lose its file.
const deleteWait = time.Minute

// Open says that a program is about to open a file. If the file is being removed, or a directory that above lists, it waits for the end of
// that, unless the file is open already and so is retained. Afterwards the caller checks that the file is still there: from then on its
// bytes stay until [Session.Close].
func (s *Session) Open(ctx context.Context, number int64, above func() []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[number] == 0 && s.beingDeletedLocked(number, above) {
		s.awaitLocked(ctx, number, above)
	}
	s.countLocked(number, 1)
}

// awaitLocked waits for the end of a pending delete, without the lock.
func (s *Session) awaitLocked(ctx context.Context, number int64, above func() []int64) {
	ctx, stop := context.WithTimeout(ctx, deleteWait)
	defer stop()
	for s.beingDeletedLocked(number, above) && ctx.Err() == nil {
		deleteEnded := s.deleteEnded
		s.mu.Unlock()
		select {
		case <-deleteEnded:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
}

func (s *Session) beingDeletedLocked(number int64, above func() []int64) bool {
	if slices.Contains(s.ownDeletes, number) || slices.Contains(s.deleting, number) {
		return true
	}
	return len(s.deleting) > 0 && above != nil && slices.ContainsFunc(above(), func(dir int64) bool { return slices.Contains(s.deleting, dir) })
}

// Reopen is [Session.Open] for a file that is open already. It does not wait.
func (s *Session) Reopen(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countLocked(number, 1)
}

// Close ends a [Session.Open].
func (s *Session) Close(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countLocked(number, -1)
	if s.current == nil && s.open[number] == 0 { // no report would end the registration
		delete(s.writing, number)
	}
}

func (s *Session) countLocked(number int64, more int) {
	before := s.open[number]
	after := max(before+more, 0)
	if after > 0 {
		s.open[number] = after
	} else {
		delete(s.open, number)
	}
	if (before > 0) == (after > 0) {
		return
	}
	if _, pending := s.unreported[number]; pending { // it is again what the leader takes it for
		delete(s.unreported, number)
	} else {
		s.unreported[number] = before > 0
	}
}

// Doom begins a pending delete of a file that this mount is about to remove or replace: until lift is called it is not opened. If it is not open either, a call
// under the context that Doom returns saves the leader a question to this mount.
func (s *Session) Doom(ctx context.Context, number int64) (call context.Context, lift func()) {
	s.mu.Lock()
	s.ownDeletes = append(s.ownDeletes, number)
	_, unreported := s.unreported[number]
	if !unreported && s.open[number] == 0 {
		ctx = wire.WithDoomed(ctx, number)
	}
	s.mu.Unlock()
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		i := slices.Index(s.ownDeletes, number)
		s.ownDeletes = slices.Delete(s.ownDeletes, i, i+1)
		s.wakeOpensLocked()
	}
}

func (s *Session) wakeOpensLocked() {
	close(s.deleteEnded)
	s.deleteEnded = make(chan struct{})
}

// Sync returns when the leader knows which files are open, and the observer has heard of all earlier changes; or after a while.
func (s *Session) Sync(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, silentLeader)
	defer stop()
	for ; ctx.Err() == nil; sleep(ctx, reconnectPause/4) {
		s.mu.Lock()
		c := s.current
		s.mu.Unlock()
		if c != nil && c.renewNow(ctx) {
			return
		}
	}
}
