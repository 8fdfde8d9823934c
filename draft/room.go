package draft

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"goosefs/client"
)

// Workers refuse bytes when their cache is full of what no under file system has yet. The writer then hurries that, and tries again.
const (
	evictPause    = 100 * time.Millisecond  // for workers to hear that they may evict something
	quietPatience = 1500 * time.Millisecond // while nothing is on its way to an under file system: other writers may give room back
	storePatience = 30 * time.Second        // while something is, and fails
	leastTries    = 3                       // without progress, however long they take
	mostTries     = 100                     // in a cluster where there is always progress, but no room
)

// noRoom is the error of bytes that the workers have refused for that.
type noRoom struct{ error }

func (e noRoom) Unwrap() error { return e.error }

func isNoRoom(err error) bool {
	_, is := errors.AsType[noRoom](err)
	return is
}

// progress is what has happened since the workers refused some bytes.
type progress uint8

const (
	nothingPending progress = iota // no under file system is about to take anything
	storeFails                     // one is, and has not
	roomGained                     // one has, or fewer bytes are sent next time
)

// shortage is the wait of one patch for room.
type shortage struct {
	tries, fruitless int
	since            time.Time // of the last progress
	last             progress
}

// goesOn decides whether another try is made, after a wait for progress.
func (s *shortage) goesOn(p progress, began, now time.Time) bool {
	s.last = p
	if s.tries++; s.tries == 1 {
		s.since = began
	}
	if s.fruitless++; p == roomGained {
		s.fruitless, s.since = 0, now
	}
	switch {
	case s.tries >= mostTries:
		return false
	case p == storeFails:
		return now.Sub(s.since) < storePatience
	}
	return s.fruitless <= leastTries || now.Sub(s.since) < quietPatience
}

// awaitRoom is for a patch that has failed with [noRoom]. It says whether another try may help.
func (f *File) awaitRoom(ctx context.Context, s *shortage) (again bool) {
	f.measureCache(ctx)
	smaller, needed := f.beginPieces() || f.shrinkPieces(), f.unsent().Bytes()
	if f.piece != 0 {
		needed = min(needed, f.piece)
	}
	if f.cache == 0 {
		return false
	}
	f.unlocked(func() { again = s.await(ctx, f.files, needed, smaller) })
	return again || s.last == nothingPending && f.resortToPieces()
}

// await is [File.awaitRoom] for so many bytes. smaller says that they are fewer than last time.
func (s *shortage) await(ctx context.Context, x *Files, needed int64, smaller bool) bool {
	began := time.Now()
	p := x.drain(ctx, needed)
	if smaller {
		p = roomGained
	}
	if !s.goesOn(p, began, time.Now()) || ctx.Err() != nil {
		return false
	}
	time.Sleep(evictPause + rand.N(evictPause*time.Duration(min(1+s.fruitless, 4)))) // so writers that have failed together part
	return true
}

// measureCache notes how many bytes of files all workers can hold. Without an answer that is none.
func (f *File) measureCache(ctx context.Context) {
	var workers []client.Worker
	f.unlocked(func() { workers, _ = f.files.fs.Workers(ctx) })
	f.cache = 0
	for _, w := range workers {
		for _, t := range w.Tiers {
			if w.Live {
				f.cache += t.Quota
			}
		}
	}
	f.cache /= int64(f.files.fs.DurableCopiesMin())
}

// drain has the under file systems take what is pending, and waits for so many bytes of it at most.
func (x *Files) drain(ctx context.Context, needed int64) progress {
	before, err := x.fs.Backlog(ctx, "/", 0)
	pending := before.Total().Bytes
	if err != nil || pending == 0 {
		return nothingPending
	}
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	var left client.MountBacklog
	err = x.fs.Drain(ctx, "/", 0, func(b client.Backlog) {
		if left = b.Total(); pending-left.Bytes >= needed {
			enough()
		}
	})
	_, stuck := errors.AsType[*client.StuckError](err)
	switch {
	case err == nil, left.Changes > 0 && left.Bytes < pending:
		return roomGained
	case stuck && left.Changes > left.Parked && !left.Stopped:
		return storeFails
	}
	return nothingPending
}
