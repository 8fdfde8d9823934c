package client

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"
)

// A host that loses power ends no connection, and pings take up to 15 s to show that. A writer that can go on elsewhere waits less: when a
// call has taken long, it connects anew. That succeeds however busy the worker's disk and its other connections are.

const (
	probeHostAfter  = time.Second // of one call, and between two probes
	probeHostWithin = 3 * time.Second
)

// watchHost calls lost if a worker stops accepting connections before stop is called.
func (w *workers) watchHost(ctx context.Context, at Location, lost func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(probeHostAfter, func() {
		for ctx.Err() == nil {
			if !w.accepts(at) && ctx.Err() == nil {
				lost()
				return
			}
			sleep(ctx, probeHostAfter)
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// accepts reports whether a worker does not leave a new connection unanswered. A refusal is an answer: a worker that stops finishes its calls.
// Callers share a probe.
func (w *workers) accepts(at Location) bool {
	answered, _, _ := w.probing.Do(at.address(), func() (any, error) {
		ctx, cancel := context.WithTimeout(w.fs.ctx, probeHostWithin)
		defer cancel()
		conn, err := w.cfg.Network.Dial(ctx, at.address())
		if err == nil {
			conn.Close()
		}
		return err == nil || ctx.Err() == nil && !isSilence(err), nil
	})
	return answered.(bool)
}

// isSilence reports whether a connection has failed because nothing answered for the host.
func isSilence(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.EHOSTUNREACH)
}
