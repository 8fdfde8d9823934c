package objects

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// cacheRoom is what the live workers can hold.
type cacheRoom struct {
	capacity, largest int64 // of all, and of one
	kept              int64 // what they cannot evict
}

func roomOf(workers []*clusterpb.WorkerStatus) (r cacheRoom) {
	for _, w := range workers {
		if !w.GetLive() {
			continue
		}
		var own int64
		for _, t := range w.GetTiers() {
			own, r.kept = own+t.GetQuota(), r.kept+t.GetUsed()-t.GetEvictable()
		}
		r.capacity, r.largest = r.capacity+own, max(r.largest, own)
	}
	return r
}

// fits reports whether new bytes, beside those that cannot be evicted, leave half of the cache to others.
func (r cacheRoom) fits(length, beside, blockSize int64) bool {
	return length <= r.capacity/2-beside && min(length, blockSize) <= r.largest/2
}

// admissions counts the bytes of parts that this leader has sent to the cache. The workers' reports show them too late.
type admissions struct {
	mu      sync.Mutex
	uploads map[uploadKey]int64
	total   int64
	sweepAt int // number of uploads
}

type uploadKey struct {
	path string
	id   int64
}

// admit counts a part in if it fits beside those of the uploads that last.
func (a *admissions) admit(u uploadKey, length int64, fits func(beside int64) bool, lasts func(uploadKey) bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !fits(a.total) || len(a.uploads) > a.sweepAt {
		maps.DeleteFunc(a.uploads, func(u uploadKey, bytes int64) bool {
			if lasts(u) {
				return false
			}
			a.total -= bytes
			return true
		})
		a.sweepAt = 2 * len(a.uploads)
	}
	if !fits(a.total) {
		return false
	}
	if a.uploads == nil {
		a.uploads = map[uploadKey]int64{}
	}
	a.uploads[u], a.total = a.uploads[u]+length, a.total+length
	return true
}

// mayBypass reports whether the bytes for a path can go to its under file system without the cache.
func (s *Service) mayBypass(ctx context.Context, p string) bool {
	return core.Persists(s.writeType(ctx, p)) && s.core.Store.MountAt(p).ID != 0 && s.core.Workers.AnyLive()
}

// checkFits is EFBIG for an object that is better written as the part [writeback.Whole] of an upload. A smaller one waits for room.
func (s *Service) checkFits(ctx context.Context, p string, length int64) error {
	if room := roomOf(s.core.Workers.Status(s.core.Now())); room.capacity > 0 && !room.fits(length, 0, s.blockSize) && s.mayBypass(ctx, p) {
		return metastore.NewError("put", p, syscall.EFBIG, "%s is too large for the cache", p)
	}
	return nil
}

// PlacePart decides whether a part goes to the cache or to the under file system. No wait frees the room that an unfinished upload
// has, so parts get half of the cache at most.
func (s *Service) PlacePart(ctx context.Context, req *clusterpb.PlacePartRequest) (*clusterpb.PartPlace, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	u, err := s.ownUpload(ctx, req.GetPath(), req.GetUpload())
	if err != nil {
		return nil, err
	}
	if number := req.GetNumber(); number < writeback.Whole || number > metastore.MaxPartNumber {
		return nil, metastore.NewError("upload", u.Path, syscall.EINVAL, "Invalid part %d for %s", number, u.Path)
	}
	if err := s.ownID(ctx, u.Path, req.GetId()); err != nil {
		return nil, err
	}
	if !s.mayBypass(ctx, u.Path) || req.GetNumber() != writeback.Whole && s.admit(u, req.GetLength()) {
		return &clusterpb.PartPlace{}, nil
	}
	if err := cmp.Or(s.core.CheckWritable("write", u.Path, false), s.core.CheckQuota(ctx, u.Path, max(req.GetLength(), 0))); err != nil { // rather now than when all is written
		return nil, err
	}
	err = s.core.WithLog(func(l *writeback.Log) error {
		_, err := l.BeginPart(ctx, u, req.GetId(), int(req.GetNumber()))
		return err
	})
	if err != nil {
		return nil, err
	}
	m := s.core.Store.MountAt(u.Path)
	return &clusterpb.PartPlace{MountId: m.ID, UfsPath: core.PlaceOfPart(m, req.GetId())}, nil
}

// admit reports whether the cache is to take a part. One of unknown length, which is negative, counts as a block.
func (s *Service) admit(u metastore.Multipart, length int64) bool {
	if length < 0 {
		length = s.blockSize
	}
	room := roomOf(s.core.Workers.Status(s.core.Now()))
	fits := func(beside int64) bool { return room.fits(length, max(beside, room.kept), s.blockSize) }
	return length == 0 || s.admitted.admit(uploadKey{u.Path, u.ID}, length, fits, func(u uploadKey) bool {
		_, err := s.core.Store.Multipart(u.path, u.id)
		return err == nil
	})
}
