package object

import (
	"context"
	"sync"
	"time"
)

// request is a kind of request that makes an object. A store may know conditions for one kind and not for the next.
type request int

const (
	putting request = iota
	copying
	completing
	requests
)

// verdict is what a store does with a condition.
type verdict int

const (
	untested verdict = iota
	honored
	ignored // it is sent all the same
	refused
)

// testPatience is how long a request waits for another one's test of a condition. Then it compares first.
const testPatience = time.Second

// trust is what a mount has learned about one condition of one kind of request.
type trust struct {
	mu struct {
		sync.Mutex
		verdict verdict
		tests   int
		testing chan struct{} // closed when the running test ends; nil: none runs
	}
}

func (t *trust) verdict() verdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.verdict
}

func (t *trust) learn(v verdict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.verdict = v
}

// mostTests is how many tests of a condition may end without a verdict. Then the mount compares first for good.
const mostTests = 3

// countTest is called after each test.
func (t *trust) countTest() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.tests++
	if t.mu.tests >= mostTests && t.mu.verdict == untested {
		t.mu.verdict = ignored
	}
}

// volunteer lets one caller at a time test an untested condition: it gets a function that ends its turn. The others wait for the
// verdict, which saves each of them a request, and get nil.
func (t *trust) volunteer(ctx context.Context, patience time.Duration) (end func()) {
	t.mu.Lock()
	running := t.mu.testing
	if t.mu.verdict == untested && running == nil {
		mine := make(chan struct{})
		t.mu.testing = mine
		end = func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.mu.testing = nil
			close(mine)
		}
	}
	t.mu.Unlock()
	if running != nil {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		select {
		case <-running:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return end
}
