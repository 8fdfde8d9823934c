package hf

import (
	"net/url"
	"sync"
	"time"
)

const (
	maxDownloads = 1024
	downloadLife = 10 * time.Minute // the hub signs for longer
	maxRefusals  = 3
)

// downloads keeps the signed URLs that the hub redirects large files to. A model is read in thousands of ranges, and
// each request to the hub counts against its limit; those to its storage do not.
type downloads struct {
	mu struct {
		sync.Mutex
		byFile    map[string]*download // by the file's URL on the hub
		refused   int                  // kept URLs that were refused since one last worked: they may be signed for one range
		refusedAt time.Time
	}
}

type download struct {
	at    *url.URL
	until time.Time
}

// find is nil if the hub has to be asked.
func (s *downloads) find(file string) *url.URL {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.mu.byFile[file]
	if d == nil || time.Now().After(d.until) {
		return nil
	}
	return d.at
}

func (s *downloads) keep(file string, at *url.URL) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.refused >= maxRefusals && time.Since(s.mu.refusedAt) < downloadLife {
		return
	}
	if s.mu.byFile == nil || len(s.mu.byFile) >= maxDownloads {
		s.mu.byFile = map[string]*download{}
	}
	s.mu.byFile[file] = &download{at: at, until: time.Now().Add(downloadLife)}
}

// worked notes that a kept URL was accepted.
func (s *downloads) worked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.refused = 0
}

// forget drops a URL that failed. refused says that the storage did not accept it.
func (s *downloads) forget(file string, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.mu.byFile[file]; d != nil && refused {
		s.mu.refused, s.mu.refusedAt = s.mu.refused+1, time.Now()
	}
	delete(s.mu.byFile, file)
}
