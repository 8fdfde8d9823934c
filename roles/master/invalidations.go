package master

import (
	"context"
	"goosefs/metastore"
	"goosefs/wire"
	"slices"
	"sync"
)

// invalidations tells clients without a session, such as mounts of older versions, which paths changed.
type invalidations struct {
	mu struct {
		sync.Mutex
		subscribers map[*subscriber]bool
	}
}

// subscriber is one mount's stream. A listener that is too slow is dropped: its stream ends, and the mount forgets all.
type subscriber struct {
	paths  chan []string // closed when dropped
	client string        // empty: it does not say
}

const subscriberQueue = 1024

func newInvalidations() *invalidations {
	h := &invalidations{}
	h.mu.subscribers = make(map[*subscriber]bool)
	return h
}

func (h *invalidations) subscribe(client string) *subscriber {
	l := &subscriber{paths: make(chan []string, subscriberQueue), client: client}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.subscribers[l] = true
	return l
}

func (h *invalidations) unsubscribe(l *subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropLocked(l)
}

func (h *invalidations) dropLocked(l *subscriber) {
	if h.mu.subscribers[l] {
		delete(h.mu.subscribers, l)
		close(l.paths)
	}
}

func (h *invalidations) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.mu.subscribers)
}

func (h *invalidations) publish(paths []string) { h.publishExcept("", paths) }

// publishExcept leaves out a client that knows of the change.
func (h *invalidations) publishExcept(client string, paths []string) {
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
		case l.paths <- paths:
		default:
			h.dropLocked(l)
		}
	}
}

// reset drops all listeners: this master leads no more, or anew.
func (h *invalidations) reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for l := range h.mu.subscribers {
		h.dropLocked(l)
	}
}

// knowerOf is the client that needs no invalidation for a command, because it has asked for it and said so; empty: all need one.
func knowerOf(ctx context.Context, c command, result *metastore.Result) string {
	switch c.(type) {
	case metastore.CreateDirectory, metastore.Delete, metastore.Rename, metastore.SetAttribute, metastore.PublishFile, metastore.PatchFile:
		if wire.IsQuiet(ctx) && len(result.Touched) == 0 { // it does not know the other names of a file
			return wire.ClientOf(ctx)
		}
	}
	return ""
}

// changedBy lists the paths that a command has changed. named are those that its caller knew of.
func changedBy(c command, result *metastore.Result, named []string) []string {
	paths := slices.Concat(named, result.Touched)
	switch c.(type) {
	case metastore.PublishFile, metastore.PatchFile:
		paths = append(paths, result.Path)
	}
	return paths
}

// awaited says whether a command is answered only when all mounts know of it. Others tell what has happened elsewhere, or change no file.
func awaited(c command) bool {
	switch c.(type) {
	case metastore.CreateFile, metastore.CompleteFile, metastore.CreateDirectory, metastore.CreateSymlink, metastore.Delete, metastore.Rename,
		metastore.SetAttribute, metastore.SetACL, metastore.PublishFile, metastore.PatchFile, metastore.Link, metastore.AddMount, metastore.RemoveMount,
		metastore.PutObject:
		return true
	}
	return false
}
