package object

import (
	"context"
	"sync"
	"time"
)

// A mount probes for the attributes of other programs until vainProbes in a probePeriod have found nothing.
const (
	vainProbes  = 8
	probePeriod = time.Minute
)

// probeBudget enforces that. Running probes may prove vain, so a probe waits while they could use up the rest. The zero value is ready.
type probeBudget struct {
	mu            sync.Mutex
	period        time.Time // when the present one began
	vain, running int
	ended         chan struct{} // closed when a probe ends; nil if none waits
}

// spend runs a probe, unless the budget is used up or the context ends. probe reports whether it has found something.
func (b *probeBudget) spend(ctx context.Context, probe func() (found bool)) {
	for {
		granted, retry := b.reserve()
		if granted {
			b.settle(probe())
		}
		if retry == nil {
			return
		}
		select {
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// reserve grants a probe, or refuses it, or returns when to ask again.
func (b *probeBudget) reserve() (granted bool, retry <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.period) > probePeriod {
		b.period, b.vain = time.Now(), 0
	}
	switch {
	case b.vain >= vainProbes:
		return false, nil
	case b.vain+b.running < vainProbes:
		b.running++
		return true, nil
	case b.ended == nil:
		b.ended = make(chan struct{})
	}
	return false, b.ended
}

func (b *probeBudget) settle(found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running--; !found {
		b.vain++
	}
	if b.ended != nil {
		close(b.ended)
		b.ended = nil
	}
}
