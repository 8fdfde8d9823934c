package hf

import "sync"

// mostInterrupted is how many interrupted listings are kept.
const mostInterrupted = 4

// progress is the pages of a listing that have been read.
type progress struct {
	next string // the query of the next page
	tree map[string]listing
}

// interrupted keeps listings that a passing failure has ended, by the URL of their first page, so that the next call goes on from
// the page that failed. Otherwise a listing with more pages than the hub's limit allows would never end. The zero value is empty.
type interrupted struct {
	mu struct {
		sync.Mutex
		kept map[string]progress
	}
}

// take returns a listing, which is then the caller's alone.
func (s *interrupted) take(first string) (progress, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, ok := s.mu.kept[first]
	delete(s.mu.kept, first)
	return p, ok
}

// keep keeps a listing, and drops random others to make room.
func (s *interrupted) keep(first string, p progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.kept == nil {
		s.mu.kept = map[string]progress{}
	}
	for other := range s.mu.kept {
		if len(s.mu.kept) >= mostInterrupted {
			delete(s.mu.kept, other)
		}
	}
	s.mu.kept[first] = p
}
