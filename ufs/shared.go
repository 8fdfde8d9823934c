package ufs

import (
	"io"
	"sync"
	"time"
)

// Shared is an open under file system that calls share. A master and a worker each keep one for every mount. When the mount changes, it
// is retired: calls that run finish on it, and the last of them closes it. The zero value is not open yet.
type Shared struct {
	mu struct {
		sync.Mutex
		ufs     UFS
		calls   int
		used    time.Time // last
		retired bool
	}
}

// Open gives the source its under file system. A source that is retired by now closes it at once.
func (s *Shared) Open(u UFS) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.ufs, s.mu.used = u, time.Now()
	s.closeUnusedLocked()
}

// UFS is the under file system. Only calls between Acquire and Release may do I/O on it.
func (s *Shared) UFS() UFS {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.ufs
}

// Acquire begins a call, and Release ends it. It is false for a retired source.
func (s *Shared) Acquire() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.retired {
		return false
	}
	s.mu.calls++
	return true
}

// Release ends a call that Acquire began.
func (s *Shared) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.calls--
	s.mu.used = time.Now()
	s.closeUnusedLocked()
}

// IdleSince says that no call runs, and that none has ended since t.
func (s *Shared) IdleSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.calls == 0 && s.mu.used.Before(t)
}

// Retire refuses new calls.
func (s *Shared) Retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.retired {
		s.mu.retired = true
		s.closeUnusedLocked()
	}
}

func (s *Shared) closeUnusedLocked() {
	if !s.mu.retired || s.mu.calls > 0 {
		return
	}
	if c, ok := s.mu.ufs.(io.Closer); ok {
		c.Close() // whatever was written has been committed or given up
	}
}
