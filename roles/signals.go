package roles

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// errSecondSignal ends a process that was still stopping.
var errSecondSignal = errors.New("a second signal ended the process before it had stopped")

// stopSignals returns a context that ends with ctx or on the first SIGINT or SIGTERM. second is closed on the next one.
// It does not rely on the default action of signals: process 1 of a container has none.
func stopSignals(ctx context.Context) (stopping context.Context, second <-chan struct{}, end func()) {
	stopping, cancel := context.WithCancel(ctx)
	twice, n, began := make(chan struct{}), 0, time.Time{}
	endSignals := onSignal(func() {
		switch {
		case n == 0:
			began = time.Now()
			cancel()
		case n > 1 || time.Since(began) < sameSignal:
			return
		default:
			close(twice)
		}
		n++
	}, syscall.SIGINT, syscall.SIGTERM)
	return stopping, twice, func() {
		endSignals()
		cancel()
	}
}

// stopSignals is the function of that name, except in the processes of goosefs run, which only ctx ends.
func (e Env) stopSignals(ctx context.Context) (stopping context.Context, second <-chan struct{}, end func()) {
	if !e.supervised {
		return stopSignals(ctx)
	}
	stopping, end = context.WithCancel(ctx)
	return stopping, nil, end
}

// supervise returns the Env of a process of goosefs run. Launchers signal every process of a job, and the cache has to outlast the program.
func (e Env) supervise() Env {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	e.supervised = true
	return e
}

// sameSignal is how soon after the first signal another one is taken for the same: when a parent process ends, the kernel may
// send the signal that its children asked for once for each of its threads.
const sameSignal = 100 * time.Millisecond

// surviveLostReader makes writes to stdout and stderr fail when nobody reads them any more, as after a restart of journald.
// Without a handler Go ends the process. The handler stays, for the last message of the process too. Child processes do
// not inherit it, as they would if the signal was ignored.
func surviveLostReader() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// onSignal calls do for each signal that the process gets, until stop is called.
func onSignal(do func(), which ...os.Signal) (stop func()) {
	signals, over, done := make(chan os.Signal, 2), make(chan struct{}), make(chan struct{})
	signal.Notify(signals, which...)
	go func() {
		defer close(done)
		for {
			select {
			case <-signals:
				do()
			case <-over:
				return
			}
		}
	}()
	return func() {
		signal.Stop(signals)
		close(over)
		<-done
	}
}
