package hf

import (
	"context"
	"sync"

	"goosefs/ufs"
)

// listingsRoom is how many entries are kept: about 40 MB.
const listingsRoom = 500_000

// listings keeps the listings of folders, by their paths in the repository. The hub allows few calls of its API.
type listings struct {
	room int // entries

	mu struct {
		sync.Mutex
		kept     map[string]listing
		size     int                      // entries in kept, and one for each listing; above room only for a single listing
		fetching map[string]chan struct{} // closed when the fetch has ended
	}
}

// get returns a kept listing, or fetches it. One caller at a time fetches a folder; if it fails, the next one tries.
func (s *listings) get(ctx context.Context, c call, dir string, fetch func() (listing, error)) (listing, error) {
	for {
		l, kept, other := s.claim(dir)
		if kept {
			return l, nil
		}
		if other == nil {
			break
		}
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ufs.Ended(c.op, c.at.String(), context.Cause(ctx))
		}
	}
	defer s.release(dir)
	l, err := fetch()
	if err == nil {
		s.put(dir, l)
	}
	return l, err
}

// claim returns the kept listing, or the fetch of another caller. If there is neither, the caller fetches and then releases.
func (s *listings) claim(dir string) (l listing, kept bool, other chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l, kept = s.mu.kept[dir]; kept {
		return l, true, nil
	}
	if other = s.mu.fetching[dir]; other == nil {
		if s.mu.fetching == nil {
			s.mu.fetching = map[string]chan struct{}{}
		}
		s.mu.fetching[dir] = make(chan struct{})
	}
	return nil, false, other
}

func (s *listings) release(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.mu.fetching[dir])
	delete(s.mu.fetching, dir)
}

// put keeps a listing, and drops random others to make room.
func (s *listings) put(dir string, l listing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, kept := s.mu.kept[dir]; kept {
		return
	}
	s.mu.size += len(l) + 1
	for other, old := range s.mu.kept {
		if s.mu.size <= s.room {
			break
		}
		s.mu.size -= len(old) + 1
		delete(s.mu.kept, other)
	}
	if s.mu.kept == nil {
		s.mu.kept = map[string]listing{}
	}
	s.mu.kept[dir] = l
}
