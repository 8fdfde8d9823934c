package queue

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"goosefs/test/rolestest"
)

// revocations is a handler for the masters' log that counts the grants which they take from each session.
type revocations struct {
	counts *counts

	mu        sync.Mutex
	bySession map[uint64]int
}

func (r *revocations) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }
func (r *revocations) WithAttrs([]slog.Attr) slog.Handler           { return r }
func (r *revocations) WithGroup(string) slog.Handler                { return r }

func (r *revocations) Handle(_ context.Context, record slog.Record) error {
	if !strings.HasPrefix(record.Message, "taking a tree from a mount") {
		return nil
	}
	r.counts.count(revoked)
	r.mu.Lock()
	defer r.mu.Unlock()
	for a := range record.Attrs {
		if a.Key == "session" {
			r.bySession[a.Value.Uint64()]++
		}
	}
	return nil
}

func (r *revocations) of(hosts ...*host) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range hosts {
		n += r.bySession[h.id]
	}
	return n
}

// outage is a fault of the links between a mount and the masters.
type outage string

const (
	cut      outage = "cut"
	silent   outage = "silence"
	deafness outage = "deafness" // the masters hear the mount, and their answers are lost
)

// disconnect begins an outage. What the masters have said meanwhile is lost with the connections, or else arrives late.
func (w *world) disconnect(h *host, kind outage) (heal func()) {
	w.note("%s: %s", h.name, kind)
	w.count("outages: " + string(kind))
	net, breaks := w.cluster.Net, kind == deafness || w.random.IntN(2) == 0
	for i := range w.cluster.Masters {
		switch master := rolestest.MasterName(i); kind {
		case cut:
			net.Cut(h.name, master)
		case silent:
			net.Silence(h.name, master)
			fallthrough
		case deafness:
			net.Silence(master, h.name)
		}
	}
	return func() {
		w.note("%s: end of the %s", h.name, kind)
		for i := range w.cluster.Masters {
			if breaks {
				net.Cut(h.name, rolestest.MasterName(i))
			}
			net.Heal(h.name, rolestest.MasterName(i))
		}
	}
}

// elect restarts the leader, or parts it from the other masters until they have another one.
func (w *world) elect() {
	c := w.cluster
	leader, underGrant := c.Leader(), w.anyGrant()
	if w.random.IntN(2) == 0 {
		w.note("restart of leader %d", leader)
		c.StopMaster(leader)
		c.StartMaster(leader)
	} else {
		w.note("partition of leader %d", leader)
		c.SilenceMaster(leader)
		time.Sleep(7 * time.Second)
		c.Join(rolestest.MasterName(leader))
	}
	if c.Leader() != leader && underGrant {
		w.count(elections)
	}
}

func (w *world) anyGrant() bool {
	for _, h := range w.hosts {
		for _, a := range w.areas {
			if holds, _ := h.queue.Holds(a.root); holds {
				return true
			}
		}
	}
	return false
}

// disturb may have the masters or a mount suffer from a fault, and reports whether it has. It returns when that has ended.
func (w *world) disturb(h *host) bool {
	switch kind := w.random.IntN(6); {
	case kind < 1:
		w.elect()
	case kind < 3:
		heal := w.disconnect(h, oneOf(w.random, cut, silent, deafness, deafness))
		time.Sleep(oneOf(w.random, 100*time.Millisecond, time.Second, 4*time.Second))
		heal()
	default:
		return false
	}
	return true
}
