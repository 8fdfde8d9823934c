package worker

import (
	"context"
	"sync"
	"time"

	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// How long a worker that was told to stop lets reads and writes go on. A client that does nothing would hold it forever. A read
// goes on at another worker, a write fails.
const (
	readsDrainFor  = 5 * time.Second
	writesDrainFor = 30 * time.Second
)

// Drain takes no further reads and writes, and returns when those that are served have ended, or after some time. Clients that are
// turned away ask another worker, or this one again when it is back. One that has left the cluster empties its cache.
func (w *Worker) Drain() {
	reads, writes := w.activeReads.refuse(), w.activeWrites.refuse()
	awaitIdle(w.ctx, reads, readsDrainFor)
	if !w.writesAwaited.Load() {
		awaitIdle(w.ctx, writes, writesDrainFor)
	}
	w.emptyIfLeft()
}

func awaitIdle(ctx context.Context, idle <-chan struct{}, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case <-idle:
	case <-ctx.Done():
	}
}

// activeStreams counts the calls of one kind that are served.
type activeStreams struct {
	mu      sync.Mutex
	n       int
	refuses chan struct{} // not nil: no more calls are taken; closed when none is left
}

// refuse takes no more calls. The channel is closed when none is left.
func (a *activeStreams) refuse() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refuses == nil {
		a.refuses = make(chan struct{})
		if a.n == 0 {
			close(a.refuses)
		}
	}
	return a.refuses
}

// accept takes calls again.
func (a *activeStreams) accept() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refuses = nil
}

func (a *activeStreams) begin() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refuses != nil {
		return false
	}
	a.n++
	return true
}

func (a *activeStreams) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.n--; a.n == 0 && a.refuses != nil {
		close(a.refuses)
	}
}

// countStreams is an interceptor of the worker's server.
func (w *Worker) countStreams(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	var active *activeStreams
	switch info.FullMethod {
	case pb.BlockWorker_ReadBlock_FullMethodName:
		active = &w.activeReads
	case pb.BlockWorker_WriteBlock_FullMethodName:
		active = &w.activeWrites
	default:
		return handler(srv, stream)
	}
	if !active.begin() {
		return status.Error(codes.Unavailable, "the worker is stopping")
	}
	defer active.end()
	began := time.Now()
	err := handler(srv, stream)
	if active == &w.activeReads {
		w.counts.reads.Add(1)
		w.counts.readTime.Add(int64(time.Since(began)))
	}
	if err != nil && stream.Context().Err() == nil {
		w.counts.failed.Add(1)
	}
	return err
}
