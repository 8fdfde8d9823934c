package daemon

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// stuckAfter is how long a service may take to show that it lives. Its checks go through memory, or one call of the kernel.
const stuckAfter = 5 * time.Second

// pulse asks a service whether it lives. However many ask, one question at a time is under way: it may never be answered.
type pulse struct {
	mu struct {
		sync.Mutex
		answered chan struct{} // closed when the question under way is; nil: there is none
		since    time.Time
	}
}

// check returns nil when alive returns, or an error if it does not in time.
func (p *pulse) check(ctx context.Context, alive func()) error {
	answered, since := p.ask(alive)
	ctx, cancel := context.WithTimeout(ctx, stuckAfter)
	defer cancel()
	select {
	case <-answered:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stuck: no answer for %s", time.Since(since).Round(time.Second))
	}
}

func (p *pulse) ask(alive func()) (answered <-chan struct{}, since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.answered == nil {
		done := make(chan struct{})
		p.mu.answered, p.mu.since = done, time.Now()
		go func() {
			alive()
			p.mu.Lock()
			defer p.mu.Unlock()
			p.mu.answered = nil
			close(done)
		}()
	}
	return p.mu.answered, p.mu.since
}
