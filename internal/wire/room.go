package wire

import (
	"context"
	"math/rand/v2"
	"time"
)

// FORMERLY Package room is how a writer waits when workers refuse bytes because their caches are full of what no under file system has yet. The
// writer hurries that, and tries again for as long as there is progress.

const (
	// EvictPause is the time for workers to hear that they may evict something.
	EvictPause = 100 * time.Millisecond
	// StorePatience is how long a writer waits while something is on its way to an under file system, and fails.
	StorePatience = 30 * time.Second

	quietPatience = 1500 * time.Millisecond // while nothing is on its way: other writers may give room back
	leastTries    = 3                       // without progress, however long they take
	mostTries     = 100                     // in a cluster where there is always progress, but no room
)

// RoomCluster has the under file systems take what is pending, and waits for so many bytes of it at most.
type RoomCluster interface {
	MakeRoom(ctx context.Context, needed int64) RoomProgress
}

// RoomProgress is what has happened since the workers refused some bytes.
type RoomProgress uint8

// The kinds of progress.
const (
	NothingPending RoomProgress = iota // no under file system is about to take anything
	StoreFails                         // one is, and has not
	RoomGained                         // one has, or fewer bytes are sent next time
)

// RoomShortage is the wait of one write for room. The zero value has not begun.
type RoomShortage struct {
	tries, fruitless int
	since            time.Time // of the last progress
	last             RoomProgress
}

// goesOn decides whether another try is made, after a wait for progress.
func (s *RoomShortage) goesOn(p RoomProgress, began, now time.Time) bool {
	s.last = p
	if s.tries++; s.tries == 1 {
		s.since = began
	}
	if s.fruitless++; p == RoomGained {
		s.fruitless, s.since = 0, now
	}
	switch {
	case s.tries >= mostTries:
		return false
	case p == StoreFails:
		return now.Sub(s.since) < StorePatience
	}
	return s.fruitless <= leastTries || now.Sub(s.since) < quietPatience
}

// Idle reports whether no under file system was about to take anything in the last wait.
func (s *RoomShortage) Idle() bool { return s.last == NothingPending }

// Await waits for room for so many bytes, and reports whether another try may help. smaller says that they are fewer than last time.
func (s *RoomShortage) Await(ctx context.Context, c RoomCluster, needed int64, smaller bool) bool {
	began := time.Now()
	p := c.MakeRoom(ctx, needed)
	if smaller {
		p = RoomGained
	}
	if !s.goesOn(p, began, time.Now()) || ctx.Err() != nil {
		return false
	}
	time.Sleep(EvictPause + rand.N(EvictPause*time.Duration(min(1+s.fruitless, 4)))) // so writers that have failed together part
	return true
}
