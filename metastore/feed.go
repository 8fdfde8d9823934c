package metastore

import (
	"cmp"
	"errors"
	"os"
	"sort"
)

// Position is a place in the order of changes. It means the same on all members.
type Position struct {
	Command uint64 // counts the applied commands
	Index   uint32 // of a change within its command, from 1; 0 is before the command
}

func (p Position) compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Command, other.Command), cmp.Compare(p.Index, other.Index))
}

// The errors of [Store.Changes].
var (
	ErrChangesDropped = errors.New("the changes after that position are no longer kept")
	ErrNoSuchPosition = errors.New("the namespace has not come to that position")
)

// feed keeps the latest changes of the namespace, in memory. Each member derives them from the commands that it applies, so a new leader
// has them already, and they cost the log nothing. They are no part of the replicated state. Store.mu guards the feed.
//
// It has every change after floor. feed_record.go adds them, and feed_file.go carries them over a restart.
type feed struct {
	most    int      // 0: nothing is recorded
	changes []Change // a ring, in order from first on
	first   int
	floor   Position
	applied chan struct{} // closed after the next batch of commands

	dirs map[int64]*Directory // as they are now; with each one, all above it

	// Of the command that is being applied:
	last       Position // zero: there is none
	fromSource bool
}

func (f *feed) at(i int) *Change { return &f.changes[(f.first+i)%len(f.changes)] }

func (f *feed) add(c Change) {
	if len(f.changes) < f.most {
		f.changes = append(f.changes, c)
		return
	}
	f.floor, f.changes[f.first] = f.changes[f.first].At, c
	f.first = (f.first + 1) % len(f.changes)
}

// wake notifies those who wait for changes.
func (f *feed) wake() {
	if f.applied != nil {
		close(f.applied)
	}
	f.applied = make(chan struct{})
}

// replaceState drops the changes if a new state is at another command than the last one was.
func (f *feed) replaceState(before, now state) {
	if f.dirs = nil; f.applied == nil || before.commands != now.commands {
		f.changes, f.first, f.floor = nil, 0, now.feedEnd()
	}
	f.wake()
}

func (st state) feedEnd() Position { return Position{Command: st.commands + 1} }

// FeedEnd returns the position after all changes so far.
func (s *Store) FeedEnd() Position {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.state.feedEnd()
}

// Changes returns up to limit changes after a position, and the position to go on from. If they are fewer, more is closed when there
// may be others.
func (s *Store) Changes(after Position, limit int) (changes []Change, next Position, more <-chan struct{}, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f, end := &s.mu.feed, s.mu.state.feedEnd()
	switch {
	case s.mu.closed:
		return nil, after, nil, os.ErrClosed
	case after.compare(end) > 0:
		return nil, after, nil, ErrNoSuchPosition
	case after.compare(f.floor) < 0 || f.most == 0:
		return nil, after, nil, ErrChangesDropped
	}
	for i := sort.Search(len(f.changes), func(i int) bool { return f.at(i).At.compare(after) > 0 }); i < len(f.changes); i++ {
		if changes = append(changes, *f.at(i)); len(changes) == limit {
			return changes, f.at(i).At, nil, nil
		}
	}
	return changes, end, f.applied, nil
}
