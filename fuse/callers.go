package fuse

import (
	"context"
	"sync/atomic"
	"time"
)

// FORMERLY Package callers ends the FUSE requests of programs that are killed, and no others. It also tells who a caller is.

const (
	// pollEvery is how often the caller of a waiting request is inspected. Most requests are answered before the first time.
	pollEvery = 200 * time.Millisecond

	// zombiePolls is how many polls for readahead share one read of the caller's state, which only a zombie needs. During an outage hundreds
	// of requests are polled.
	zombiePolls = 10

	// changeGrace is how long a change continues for a killed caller, so that its outcome is known unless the cluster or the source stalls.
	changeGrace = time.Second

	// hiddenGrace is how long a request continues after a signal that cannot be identified. It outlasts the default deadlines for a source
	// and for the masters, and keeps a killed program from waiting forever.
	hiddenGrace = 2 * time.Minute
)

// callerKind says how a request relates to its caller.
type callerKind int

const (
	callerQuery     callerKind = iota // the caller is blocked until the answer
	callerChange                      // the same, but its outcome is unknown if it is canceled
	callerPage                        // a read of one page into the page cache. The caller may be blocked, and would see an error
	callerReadahead                   // a read of several. The caller may leave. After an error the kernel asks again for each page that is needed
)

// callerRequest is a request of the kernel.
type callerRequest struct {
	Kind        callerKind
	Thread      uint32          // 0 if the caller is outside the PID namespace of the mount
	Interrupted <-chan struct{} // closed at the caller's first signal, or when the connection ends
}

// callerWatcher cancels the requests of one mount. It is safe for concurrent use.
//
// The kernel interrupts a request once, for any signal, and does not say for which. The caller then stays blocked until the answer, even
// if it is killed. So from the interrupt on, the watcher polls the caller's pending signals.
//
// Readahead is never interrupted. Its caller can exit, but the kernel releases the file only after the answer. So that caller is polled
// from the start.
type callerWatcher struct {
	threads   threads
	connected func() bool
	foreign   atomic.Bool // a blocked caller did not exist, so the mount was made in another PID namespace, whose ids mean nothing here
}

// threads is [procfs], except in tests.
type threads interface {
	exists(thread uint32) bool
	state(thread uint32) state
}

// newCallerWatcher takes a function that reports whether the kernel still accepts answers.
func newCallerWatcher(connected func() bool) *callerWatcher {
	return &callerWatcher{threads: procfs{}, connected: connected}
}

// Watch returns a context that ends when nobody needs the answer to a request, or with stop, which must be called.
func (w *callerWatcher) Watch(r callerRequest) (ctx context.Context, stop func()) {
	if blocked := r.Kind == callerQuery || r.Kind == callerChange; blocked && r.Thread != 0 && !w.threads.exists(r.Thread) {
		w.foreign.Store(true)
	}
	ctx, cancel := context.WithCancel(context.Background())
	timer := time.AfterFunc(pollEvery, func() {
		defer cancel()
		w.wait(ctx, r)
	})
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// wait returns when a request is answered or is to be canceled.
func (w *callerWatcher) wait(ctx context.Context, r callerRequest) {
	var waited time.Duration // since the interrupt
	for poll := 1; ctx.Err() == nil; poll++ {
		select {
		case <-r.Interrupted:
			if !w.connected() || ends(r.Kind, w.state(r.Thread), waited) {
				return
			}
			waited += pollEvery
		default:
			if r.Kind == callerReadahead && (poll%zombiePolls == 0 || !w.threads.exists(r.Thread)) && w.state(r.Thread) == exited {
				return
			}
		}
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
		}
	}
}

func (w *callerWatcher) state(thread uint32) state {
	if thread == 0 || w.foreign.Load() {
		return hidden
	}
	return w.threads.state(thread)
}

// ends reports whether a request is canceled that has waited so long since its interrupt.
func ends(kind callerKind, caller state, waited time.Duration) bool {
	switch caller {
	case callerAlive:
		return false
	case killed:
		return kind != callerChange || waited >= changeGrace
	}
	return waited >= hiddenGrace // a blocked thread cannot exit, so one that seems to have is hidden, too
}
