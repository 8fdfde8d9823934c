package draft

import (
	"context"
	"errors"
	"time"

	"goosefs/internal/wire"
)

// noRoom is the error of bytes that the workers have refused because their caches are full.
type noRoom struct{ error }

func (e noRoom) Unwrap() error { return e.error }

func isNoRoom(err error) bool {
	_, is := errors.AsType[noRoom](err)
	return is
}

// awaitRoom is for a patch that has failed with [noRoom]. It says whether another try may help.
func (f *File) awaitRoom(ctx context.Context, s *wire.RoomShortage) (again bool) {
	f.space.cache = f.measureCache(ctx)
	smaller, needed := f.beginPieces() || f.shrinkPieces(), f.unsent().Bytes()
	if f.upload.GoesThrough() {
		return true
	}
	if f.space.piece != 0 {
		needed = min(needed, f.space.piece)
	}
	if f.space.cache == 0 {
		return false
	}
	f.unlocked(func() { again = s.Await(ctx, f.files.fs, needed, smaller) })
	return again || s.Idle() && f.resortToPieces()
}

// workersReport is how long workers take to report to a new leader.
const workersReport = 5 * time.Second

// measureCache returns how many bytes of files all workers can hold. Without an answer that is none. It gives up the lock meanwhile.
func (f *File) measureCache(ctx context.Context) (cache int64) {
	f.unlocked(func() {
		for began := time.Now(); ; time.Sleep(wire.EvictPause) {
			workers, err := f.files.fs.Workers(ctx)
			if cache = f.files.fs.Capacity(workers); cache > 0 || err != nil || time.Since(began) > workersReport {
				return
			}
		}
	})
	return cache
}
