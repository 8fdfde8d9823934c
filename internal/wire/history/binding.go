package history

import (
	"context"
	"sync"
	"sync/atomic"
)

// Binding ties a client to one history. It ends when a leader refuses a call, and stays ended even if the history comes back: the client's
// owner has moved on by then. A nil Binding ties to nothing, and never ends.
type Binding struct {
	name      atomic.Pointer[Name] // nil until it is known
	end       sync.Once
	ended     chan struct{}
	successor Name // written before ended is closed
}

// NewBinding returns a binding to a history. If that is unknown, nothing is pinned until [Binding.Learn] names it.
func NewBinding(name Name) *Binding {
	b := &Binding{ended: make(chan struct{})}
	b.Learn(name)
	return b
}

// Learn names the history, unless it is known already.
func (b *Binding) Learn(name Name) {
	if name != "" {
		b.name.CompareAndSwap(nil, &name)
	}
}

// Name returns the history.
func (b *Binding) Name() Name {
	if b == nil {
		return ""
	}
	if name := b.name.Load(); name != nil {
		return *name
	}
	return ""
}

// Pin pins the calls under the returned context. It fails with [ErrEnded] once the binding has ended.
func (b *Binding) Pin(ctx context.Context) (context.Context, error) {
	if b.Ended() {
		return ctx, ErrEnded
	}
	return Pin(ctx, b.Name()), nil
}

// Observe ends the binding if err is a leader's refusal of its history.
func (b *Binding) Observe(err error) {
	name := b.Name()
	if server, refused := Refused(err); refused && name != "" && !name.Matches(server) {
		b.end.Do(func() {
			b.successor = server
			close(b.ended)
		})
	}
}

// Done returns a channel that is closed when the binding ends.
func (b *Binding) Done() <-chan struct{} {
	if b == nil {
		return nil
	}
	return b.ended
}

// Ended reports whether the binding has ended.
func (b *Binding) Ended() bool {
	select {
	case <-b.Done():
		return true
	default:
		return false
	}
}

// Successor returns the history of the leader that ended the binding. It must have ended.
func (b *Binding) Successor() Name { return b.successor }
