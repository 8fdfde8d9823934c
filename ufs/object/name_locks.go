package object

import (
	"context"
	"sync"
)

// nameLocks is a lock for each name. The zero value is ready.
type nameLocks struct {
	held sync.Map // name → channel that is closed by the unlock
}

// lock waits until nobody else holds a name, or the context ends.
func (l *nameLocks) lock(ctx context.Context, name string) (unlock func(), err error) {
	own := make(chan struct{})
	for {
		other, taken := l.held.LoadOrStore(name, own)
		if !taken {
			return func() {
				l.held.Delete(name)
				close(own)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
