package client

import (
	"context"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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

	// See [Session.Subscribe] and [Session.OpenForWriting]. The leader has confirmed these on the current stream, or gets them in the first report.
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
	for ; ctx.Err() == nil; retry.Sleep(ctx, reconnectPause/4) {
		s.mu.Lock()
		c := s.current
		s.mu.Unlock()
		if c != nil && c.renewNow(ctx) {
			return
		}
	}
}

// writerLinger is how long a mount stays a writer of a file that it has closed. A program that reopens the file needs no round trip.
const writerLinger = 3 * time.Second

// OpenForWriting registers the mount as a writer of a file that it holds by [Session.Open]. From its return until a while after the last
// [Session.Close], the mount gets a demand before each patch of another client. It waits for at most one stream to end.
func (s *Session) OpenForWriting(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, registered := s.writing[number]; registered {
		return
	}
	_, _ = s.requestLocked(context.Background(), &clusterpb.SessionReport{Writing: []int64{number}}) // only a context can make it fail
	s.writing[number] = time.Now()
}

// Created is [Session.OpenForWriting] for a file that this client is about to create. It does not wait: the create registers the mount
// until its next report does.
func (s *Session) Created(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing[number] = time.Now()
	if s.current != nil {
		s.created = append(s.created, number)
	}
}

// reportCreatedLocked adds the new files that are still open to a report, and forgets the others.
func (s *Session) reportCreatedLocked(r *clusterpb.SessionReport) {
	for _, number := range s.created {
		if s.open[number] > 0 {
			r.Writing = append(r.Writing, number)
		} else {
			delete(s.writing, number)
		}
	}
	s.created = nil
}

// reportStoppedLocked ends the registrations of files that have been closed for a while.
func (s *Session) reportStoppedLocked(r *clusterpb.SessionReport) {
	now := time.Now()
	for number, lastOpen := range s.writing {
		switch {
		case s.open[number] > 0:
			s.writing[number] = now
		case now.Sub(lastOpen) > writerLinger:
			delete(s.writing, number)
			r.StoppedWriting = append(r.StoppedWriting, number)
		}
	}
}

// Interest is what a [Session] needs in order to get only the changes that concern its mount.
type Interest struct {
	// Root is the directory that the mount shows.
	Root string
	// Directories returns those in which the mount knows names. It is called before each connection: they may have been moved, or be known
	// from an earlier process.
	Directories func() []string
	// UnderWay is called with each patch of another client that is under way when the mount becomes a writer of its file. It must not wait.
	UnderWay func(Demand)
	// Recalled is called with each tree that the mount is to release, before its lease goes on. It must not wait.
	Recalled func(tree string)
}

// Declare subscribes to the root of a mount. It is called before [Session.Run].
//
// The caller must then get all that it caches through [Session.Lookup] and [Session.List], or after [Session.Subscribe]. It must call
// [Session.OpenForWriting] or [Session.Created] before it holds back a change of a file. Without a stream these calls do not wait, so
// answers from before the observer's first notice are not covered. A subscription lasts as long as the session.
func (s *Session) Declare(i Interest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.interest = i
	s.subscribed.Add(wire.Subscription{Dir: path.Clean("/" + i.Root), Scope: wire.ScopeEntries})
}

// Subscribe returns when the leader pushes the changes of a directory and of its entries. Only the first call for a directory takes a round
// trip. It fails only if ctx ends.
func (s *Session) Subscribe(ctx context.Context, dir string) error {
	_, err := s.subscribe(ctx, wire.Subscription{Dir: dir, Scope: wire.ScopeEntries}, nil)
	return err
}

// SubscribeTree is [Session.Subscribe] for all that is below a directory.
func (s *Session) SubscribeTree(ctx context.Context, dir string) error {
	_, err := s.subscribe(ctx, wire.Subscription{Dir: dir, Scope: wire.ScopeTree}, nil)
	return err
}

// Lookup returns an answer of ask whose later changes are pushed. at is where the file or directory is expected; empty if that is not
// known. ask is repeated if it finds the file elsewhere, or finds a directory that changed before it could be subscribed to.
func (s *Session) Lookup(ctx context.Context, at string, ask func() (Info, error)) (Info, error) {
	for {
		s.mu.Lock()
		covered, since := at != "" && s.subscribed.CoversAttributes(at), s.nameChanges
		s.mu.Unlock()
		if !covered && at != "" {
			if err := s.Subscribe(ctx, path.Dir(at)); err != nil {
				return Info{}, err
			}
		}
		info, err := ask()
		switch {
		case err != nil || info.Gone:
			return info, err
		case info.Path != at:
			at = info.Path
			continue
		case covered || !info.Dir:
			return info, nil
		}
		missed, err := s.subscribe(ctx, wire.Subscription{Dir: at, Scope: wire.ScopeEntries}, &since)
		if !missed {
			return info, err
		}
	}
}

// List yields the entries of a listing of dir, whose later changes are pushed. EAGAIN says to list the directory again, as for [FS.List].
func (s *Session) List(ctx context.Context, dir string, list iter.Seq2[Info, error]) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		listing := wire.Subscription{Dir: dir, Scope: wire.ScopeListing}
		s.mu.Lock()
		// If the entries are covered, only a subdirectory needs a second round trip.
		later, since := s.subscribed.Covers(wire.Subscription{Dir: dir, Scope: wire.ScopeEntries}) && !s.subscribed.Covers(listing), s.nameChanges
		s.mu.Unlock()
		if !later {
			if _, err := s.subscribe(ctx, listing, nil); err != nil {
				yield(Info{}, err)
				return
			}
		}
		for info, err := range list {
			if later && err == nil && info.Dir {
				var missed bool
				later = false
				missed, err = s.subscribe(ctx, listing, &since)
				if missed {
					err = &fs.PathError{Op: "list", Path: dir, Err: syscall.EAGAIN}
				}
			}
			if !yield(info, err) || err != nil {
				return
			}
		}
	}
}

// subscribe returns when the leader has a subscription. With since, it also reports whether the subscription would have covered a change
// of a directory's times after that value of nameChanges.
func (s *Session) subscribe(ctx context.Context, want wire.Subscription, since *uint64) (missed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since == nil && s.subscribed.Covers(want) {
		return false, nil
	}
	wide := s.subscribed.Widen(want)
	r := &clusterpb.SessionReport{Subscribe: []*clusterpb.Subscription{subscriptionMessage(wide)}, Since: since}
	if wide != want && since != nil {
		r.Subscribe = append(r.Subscribe, subscriptionMessage(want))
	}
	missed, err = s.requestLocked(ctx, r)
	if err != nil {
		return false, s.fs.masters.callError(ctx, "watch", want.Dir, nil)
	}
	s.subscribed.Add(wide)
	return missed, nil
}

// subscribeKnown adds the directories that the mount knows, for the first report of the next stream. There is no stream meanwhile.
func (s *Session) subscribeKnown() {
	if s.interest.Directories == nil {
		return
	}
	dirs := s.interest.Directories()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, dir := range dirs {
		if sub := (wire.Subscription{Dir: dir, Scope: wire.ScopeEntries}); !s.subscribed.Covers(sub) {
			s.subscribed.Add(s.subscribed.Widen(sub))
		}
	}
}

func subscriptionMessage(sub wire.Subscription) *clusterpb.Subscription {
	return &clusterpb.Subscription{Directory: []byte(sub.Dir), Scope: clusterpb.Subscription_Scope(sub.Scope)}
}

// Introduce has the sessions of this client tell the leader where they are mounted, and the release of their program.
func (f *FS) Introduce(point, release string) {
	text := func(s string) string { return strings.ToValidUTF8(s, "?") } // else the report could not be sent
	f.mount.Store(&clusterpb.MountSession{Host: text(f.cfg.Host), Point: text(point), Release: text(release)})
}

// Dropped is the mount's ledger of the writes that it could not publish. The session takes them to each leader.
func (s *Session) Dropped() *wire.DroppedLedger { return s.dropped }

// deliverDropped returns when the leader has the ledger's changes. Without a stream it does not wait: the next first report has them.
func (s *Session) deliverDropped() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.requestLocked(context.Background(), &clusterpb.SessionReport{}) // only a context can make it fail
}
