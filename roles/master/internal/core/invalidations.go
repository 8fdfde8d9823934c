package core

import "sync"

// Invalidations notifies clients without a session, such as mounts of older versions, of every path that changes.
type Invalidations struct {
	mu struct {
		sync.Mutex
		subscribers map[*subscriber]bool
	}
}

// subscriber is one mount's stream. A listener that is too slow is dropped: its stream ends, and the mount forgets all.
type subscriber struct {
	Paths  chan []string // closed when dropped
	client string        // empty: it does not say
}

const subscriberQueue = 1024

func newInvalidations() *Invalidations {
	h := &Invalidations{}
	h.mu.subscribers = make(map[*subscriber]bool)
	return h
}

func (h *Invalidations) Subscribe(client string) *subscriber {
	l := &subscriber{Paths: make(chan []string, subscriberQueue), client: client}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.subscribers[l] = true
	return l
}

func (h *Invalidations) Unsubscribe(l *subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropLocked(l)
}

func (h *Invalidations) dropLocked(l *subscriber) {
	if h.mu.subscribers[l] {
		delete(h.mu.subscribers, l)
		close(l.Paths)
	}
}

func (h *Invalidations) Count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.mu.subscribers)
}

func (h *Invalidations) Publish(paths []string) { h.publishExcept("", paths) }

// publishExcept leaves out a client that knows of the change.
func (h *Invalidations) publishExcept(client string, paths []string) {
	if len(paths) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for l := range h.mu.subscribers {
		if client != "" && l.client == client {
			continue
		}
		select {
		case l.Paths <- paths:
		default:
			h.dropLocked(l)
		}
	}
}

// reset drops all listeners: this master leads no more, or anew.
func (h *Invalidations) reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for l := range h.mu.subscribers {
		h.dropLocked(l)
	}
}
