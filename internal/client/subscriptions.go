package client

import (
	"context"
	"io/fs"
	"iter"
	"path"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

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
