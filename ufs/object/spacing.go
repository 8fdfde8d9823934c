package object

import (
	"context"
	"maps"
	"sync"
	"time"

	"goosefs/ufs"
)

// usualWriteInterval is the least time between two writes of one key at the stores that have such a limit.
const usualWriteInterval = time.Second

// spacing keeps the writes of each name apart. The store would answer 429 to the second one, which slows down all requests of the
// mount. The zero value is ready.
type spacing struct {
	mu struct {
		sync.Mutex
		next  map[string]time.Time // by name: when it may be written again
		swept time.Time
	}
}

// note records a write. With an interval of zero it does nothing.
func (s *spacing) note(name string, interval time.Duration) {
	if interval <= 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.mu.next == nil {
		s.mu.next = map[string]time.Time{}
	}
	if now.Sub(s.mu.swept) > interval {
		maps.DeleteFunc(s.mu.next, func(_ string, next time.Time) bool { return next.Before(now) })
		s.mu.swept = now
	}
	s.mu.next[name] = now.Add(interval)
}

// wait returns when a name may be written, or when the context ends.
func (s *spacing) wait(ctx context.Context, name string) {
	s.mu.Lock()
	next := s.mu.next[name]
	s.mu.Unlock()
	ufs.Sleep(ctx, time.Until(next))
}
