package draft

import (
	"context"
	"errors"

	"goosefs/client"
	"goosefs/internal/room"
)

// noRoom is the error of bytes that the workers have refused because their caches are full.
type noRoom struct{ error }

func (e noRoom) Unwrap() error { return e.error }

func isNoRoom(err error) bool {
	_, is := errors.AsType[noRoom](err)
	return is
}

// awaitRoom is for a patch that has failed with [noRoom]. It says whether another try may help.
func (f *File) awaitRoom(ctx context.Context, s *room.Shortage) (again bool) {
	f.measureCache(ctx)
	smaller, needed := f.beginPieces() || f.shrinkPieces(), f.unsent().Bytes()
	if f.goesThrough() {
		return true
	}
	if f.piece != 0 {
		needed = min(needed, f.piece)
	}
	if f.cache == 0 {
		return false
	}
	f.unlocked(func() { again = s.Await(ctx, f.files.fs, needed, smaller) })
	return again || s.Idle() && f.resortToPieces()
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
