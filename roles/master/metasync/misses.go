package metasync

import (
	"context"
	"path"
	"sync"
	"time"

	"goosefs/metastore"
)

const (
	missFor    = MaxAge(time.Second) // at most, from the beginning of its lookup
	mostMisses = 10_000
)

// miss is a lookup that has found nothing in the source.
type miss struct {
	dir   int64 // the id of the directory that lacks the name
	began time.Time
}

// holds reports whether the miss answers a caller who allows an age, and has found the name missing from a directory.
func (m miss) holds(dir int64, max MaxAge, now time.Time) bool {
	if max < 0 || max > missFor {
		max = missFor
	}
	return m.dir == dir && m.began.After(max.since(now))
}

// misses has the latest ones by path. It forgets all when it is full. The zero value is empty.
type misses struct {
	mu     sync.Mutex
	byPath map[string]miss
}

func (s *misses) add(p string, m miss) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPath == nil || len(s.byPath) >= mostMisses {
		s.byPath = map[string]miss{}
	}
	s.byPath[p] = m
}

// take removes the miss of a path, and returns it. Without one, that is the zero value, which never holds.
func (s *misses) take(p string) miss {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.byPath[p]
	delete(s.byPath, p)
	return m
}

// drop removes the misses of a path and of the directories above it.
func (s *misses) drop(p string) {
	for ; len(p) > 1; p = path.Dir(p) {
		s.take(p)
	}
}

// StatNew is [Syncer.Stat] for a name that the caller is about to add. A kernel looks that up first, so a lookup that has just missed is
// not repeated. Each miss serves once.
//
// Another program may have written the name since, as it may after a listing. So the change must be one that write-back stores only if the
// name is free. Plain lookups never use a miss: programs poll for what others write.
func (l *Syncer) StatNew(ctx context.Context, p string, max MaxAge) (metastore.Resolution, error) {
	l.Uses.Touch(ctx, path.Dir(path.Clean(p)))
	r, err := l.store.Resolve(p)
	if err != nil || l.needOf(r, max) != syncMissing {
		return l.Stat(ctx, p, max)
	}
	target := syncMissing.target(r)
	last, listed := l.misses.take(target), l.names.get(r.Deepest.ID).contains(path.Base(target))
	if listed || !last.holds(r.Deepest.ID, max, time.Now()) {
		return l.Stat(ctx, p, max)
	}
	return r, nil
}
