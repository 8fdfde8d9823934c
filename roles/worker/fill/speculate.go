package fill

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/extent"
)

const (
	reservationIdle = 5 * time.Minute // ends the reservation of a reader that has left without a word
	passed          = 32 << 20        // unread bytes so far behind a sequential reader were skipped
)

// Hint names ranges of a file that a reader is expected to want.
type Hint struct {
	Ranges   []blockcache.Range // in order
	Position int64              // of a sequential reader
	Whole    bool               // instead, the reader is expected to take all of the file, in any order
}

// Speculate queues as much of a hint as can stay in the cache until it is read. It returns the offset up to which the ranges are cached
// or on their way, and whether the file has a reservation, which [Scheduler.Release] ends.
func (s *Scheduler) Speculate(ctx context.Context, x *File, h Hint) (reached int64, reserved bool, err error) {
	last := h.Ranges[len(h.Ranges)-1]
	reached = last.Off + last.Len
	s.unread.take(x.Info.ID, h.Position-passed-(reached-h.Position)/2, h.Position-passed)
	behind := h.Position % x.Info.BlockSize // the cache evicts whole blocks, so what was read of this one stays with the readahead
	for _, gap := range x.Cached.Missing(h.Position-behind, behind) {
		behind -= gap.Len
	}
	room := s.cache.UnreadRoom()
	if s.Refusing() {
		room = 0
	}
	allowed := func() int64 { return allowance(s.unread.usage(x.Info.ID), room, behind, x.Info.Length, h.Whole) }
	w := want{position: h.Position, size: sizeFor(reached-h.Position, s.options.Range), priority: Readahead, interest: speculating}
	if h.Whole {
		w.priority = Prefetch
	}
	w.size = sizeFor(rangesPerWindow*allowed(), w.size)
	if reached < x.Info.Length && reached-h.Position > 2*w.size {
		reached -= reached % w.size
	}
	w.admit = func(r blockcache.Range, origin Origin) bool {
		if r.Len > allowed() || origin.Rangeless && r.Off-h.Position >= r.Len { // each further request would send all before it again
			reached = r.Off
			return false
		}
		s.unread.add(s, x.Info, r)
		return true
	}
	for _, r := range h.Ranges {
		w.off, w.end = r.Off, min(r.Off+r.Len, reached)
		if _, err = s.joinAll(ctx, x, w); err != nil {
			break
		}
	}
	return reached, s.unread.usage(x.Info.ID).own > 0, err
}

// usage is what the reservations take, as seen by one file.
type usage struct {
	own, total int64 // bytes
	others     int64 // files
}

// allowance decides how many more bytes of a file may be speculated. Sequential readers share room equally, and get as much again for the
// bytes behind them. A file that is read in any order has to fit whole. All together get twice room.
func allowance(u usage, room, behind, length int64, whole bool) int64 {
	free, share := 2*room-u.total, room/(u.others+1)
	switch {
	case !whole:
		return max(0, min(free, share-u.own, 2*share-behind-u.own))
	case length-u.own <= free:
		return length
	}
	return 0
}

// Consume notes that a reader got a range of a file, and returns how many of its bytes were fetched ahead of it.
func (s *Scheduler) Consume(file, off, n int64) int64 { return s.unread.take(file, off, off+n) }

// Release ends the reservation of a file whose reader has left, and with it its speculation. It returns how many
// bytes were fetched in vain.
func (s *Scheduler) Release(file int64) (wasted int64) {
	s.mu.Lock()
	flights := slices.Clone(s.flights[file])
	s.mu.Unlock()
	for _, fl := range flights {
		if s.leave(fl, speculating); !fl.started.Load() {
			s.Consume(file, fl.off, fl.size())
		}
	}
	return s.unread.take(file, 0, math.MaxInt64)
}

// reservations count the speculated bytes of each file that no reader has taken yet. The cache evicts those last.
type reservations struct {
	mu    sync.Mutex
	files map[int64]*reservation
	total int64
}

type reservation struct {
	unread extent.Spans
	bytes  int64
	cached *blockcache.File
	idle   *time.Timer
}

func (r *reservations) usage(file int64) usage {
	r.mu.Lock()
	defer r.mu.Unlock()
	if one := r.files[file]; one != nil {
		return usage{one.bytes, r.total, int64(len(r.files)) - 1}
	}
	return usage{0, r.total, int64(len(r.files))}
}

// add reserves a range of a file. The caller has checked the allowance under the scheduler's lock and still holds it, so concurrent hints
// are not granted the same room.
func (r *reservations) add(s *Scheduler, file blockcache.FileInfo, added blockcache.Range) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.files[file.ID] == nil {
		cached, err := s.cache.Acquire(file)
		if err != nil {
			return // its flights fail to store for the same reason
		}
		if r.files == nil {
			r.files = make(map[int64]*reservation)
		}
		r.files[file.ID] = &reservation{cached: cached, idle: time.AfterFunc(reservationIdle, func() { s.Release(file.ID) })}
	}
	one := r.files[file.ID]
	one.unread = one.unread.Add(added.Off, added.Off+added.Len)
	r.recountLocked(file.ID)
}

// take ends the reservation of a range, and returns how many of its bytes had one.
func (r *reservations) take(file, off, end int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	one := r.files[file]
	if one == nil || off >= end {
		return 0
	}
	one.unread = one.unread.Without(off, end)
	return -r.recountLocked(file)
}

// recountLocked follows a change of a file's unread bytes, and returns by how many they have grown.
func (r *reservations) recountLocked(file int64) (grown int64) {
	one := r.files[file]
	grown = one.unread.Bytes() - one.bytes
	switch one.bytes, r.total = one.bytes+grown, r.total+grown; {
	case one.bytes == 0:
		one.idle.Stop()
		one.cached.Release()
		delete(r.files, file)
	case grown != 0:
		one.idle.Reset(reservationIdle)
		one.cached.Await(one.unread[0].From, one.unread.End()-one.unread[0].From)
	}
	return grown
}

func (r *reservations) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for file, one := range r.files {
		one.unread = nil
		r.recountLocked(file)
	}
}
