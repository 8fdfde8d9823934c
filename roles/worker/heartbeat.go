package worker

import (
	"sync"
	"time"

	"goosefs/internal/wire/pb"
)

const (
	diskCheckEvery = 400 * time.Millisecond // several times within a client's hedge delay
	diskChecks     = 50                     // for one read: it may be stuck while the disk serves others
)

// heartbeat sends empty messages, which tell a client to keep waiting for a read. A client that hears nothing asks another worker, and that
// one fetches the bytes from the source. This is right if the disk hangs, and a waste if its queue is only long.
//
// Nothing else may send on the stream until stop has returned. mu is taken before the locks of the cache.
type heartbeat struct {
	stream readStream

	mu     sync.Mutex
	timer  *time.Timer
	checks int // that are left
}

// startHeartbeat sends a message whenever diskBusy reports true.
func startHeartbeat(stream readStream, diskBusy func() bool) *heartbeat {
	h := &heartbeat{stream: stream, checks: diskChecks}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer = time.AfterFunc(diskCheckEvery, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.checks > 0 && (!diskBusy() || h.sendLocked() == nil) {
			h.checks--
			h.timer.Reset(diskCheckEvery)
		}
	})
	return h
}

// send sends a message now.
func (h *heartbeat) send() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sendLocked()
}

func (h *heartbeat) sendLocked() error { return h.stream.Send(&pb.ReadResponse{Chunk: &pb.Chunk{}}) }

func (h *heartbeat) stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks = 0
	h.timer.Stop()
}
