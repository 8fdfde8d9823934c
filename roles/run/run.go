package run

import (
	"os"
	"slices"
	"sync"
	"time"
)

// signalSkew is how much later than this host the others may get the signal that ends a whole job.
const signalSkew = 2 * time.Second

// Service is a cache that is ready for programs.
type Service struct {
	Offer
	Files []*os.File // of the handover
	// Flush is called before a task leaves, and not after [Host.Run] has returned.
	Flush Flush
	// Settle is called whenever no program runs on this host. It stores what has been written.
	Settle func()
}

// Run lets the programs start. It returns when they have ended on all hosts of the group, or when the host is abandoned. Until then further
// tasks may come. From then on none is admitted.
//
// The hosts agree on the end in three exchanges, and begin again if a task has come meanwhile:
//
//  1. Every program has ended, or has got a signal to. If that takes long, the job goes on elsewhere, and a failed task may leave: its launcher
//     is to end the others. Otherwise it stays, so that the other hosts can still store their last files.
//  2. Every host has settled.
//  3. Every host has closed.
func (h *Host) Run(g *Group, s Service) {
	h.change(func() {
		h.founding.met, h.mu.spans = true, len(g.Hosts) > 1
		h.mu.offer, h.mu.files, h.mu.flush = &s.Offer, s.Files, s.Flush
	})
	go func() {
		if h.await(h.ctx, func() bool { return h.mu.failing }); h.ctx.Err() == nil {
			g.NoteFailing()
		}
	}()
	var warn sync.Once
	exchange := func(open bool) (anyOpen bool) {
		all, err := Exchange(h.ctx, g, open, nil)
		if err != nil && h.ctx.Err() == nil {
			warn.Do(func() { h.Say("warning: %v", err) })
		}
		return open || slices.Contains(all, true)
	}
	for ended := false; !ended && h.ctx.Err() == nil; {
		h.await(h.ctx, func() bool { return !h.mu.any(func(t *task) bool { return t.runs() && !t.Stopping }) })
		h.whileOthersRun(func() { exchange(false) })
		h.await(h.ctx, func() bool { return !h.mu.any((*task).runs) })
		s.Settle()
		stop := Announce(h.Say, "waiting until the other hosts have ended and stored their changes")
		exchange(false)
		stop()
		h.change(func() { h.mu.closed = !h.mu.any((*task).runs) })
		if ended = !exchange(!h.isClosed()); !ended {
			h.change(func() { h.mu.closed = false })
		}
	}
	h.change(func() { h.mu.closed = true })
	h.releases.Wait()
}

func (h *Host) isClosed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.closed
}

// whileOthersRun calls wait, and notes in the state if that takes long.
func (h *Host) whileOthersRun(wait func()) {
	waiting := true // guarded by the lock
	late := time.AfterFunc(signalSkew, func() { h.change(func() { h.mu.othersRun = waiting }) })
	stop := Announce(h.Say, "this host's programs have ended; it stays until those of the other hosts have")
	wait()
	stop()
	late.Stop()
	h.change(func() { waiting, h.mu.othersRun = false, false })
}
