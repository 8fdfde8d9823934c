package sessions

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// Unpushed are the commands that may have been applied, and of which mounts have not been notified yet. A mount must know of all changes
// before its grant. The zero value is empty.
type Unpushed struct {
	mu       sync.Mutex
	commands map[chan struct{}]bool
}

// Begin is called before a command is proposed. pushed may be called more than once.
func (u *Unpushed) Begin() (pushed func()) {
	done := make(chan struct{})
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.commands == nil {
		u.commands = map[chan struct{}]bool{}
	}
	u.commands[done] = true
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.commands[done] {
			delete(u.commands, done)
			close(done)
		}
	}
}

// Await returns when all commands that have begun so far are pushed.
func (u *Unpushed) Await(ctx context.Context) error {
	u.mu.Lock()
	begun := slices.Collect(maps.Keys(u.commands))
	u.mu.Unlock()
	for _, done := range begun {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
