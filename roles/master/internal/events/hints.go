package events

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/ufs/scheme"
)

const (
	mostHints   = 100_000
	looksAtOnce = 8 // leaves half of a source's calls to its users
	busyPause   = 100 * time.Millisecond
)

// ErrBusy is what [Options.Look] returns to be called again a little later.
var ErrBusy = errors.New("the path is being read from its source")

var errFull = errors.New("too many bucket events are waiting")

// Namespace is the table of mounts.
type Namespace interface {
	Mounts() []metastore.Mount
	MountAt(path string) metastore.Mount
}

// Options are what [Hints] need.
type Options struct {
	Namespace Namespace
	// Look compares one key with the namespace. It gets the key's path, which ends in a slash if the key does.
	Look func(ctx context.Context, path string) error
	Log  *slog.Logger
}

// Hints has the paths of keys looked at, for one leadership.
//
// Each hint is followed by a look that begins after it. Hints about one path share that look, and two looks at one path never overlap,
// so an older answer cannot overwrite a newer one.
type Hints struct {
	options Options
	wake    chan struct{} // a token: the order is not empty

	mu struct {
		sync.Mutex
		order []string
		again map[string]bool // has all paths that wait or are being looked at; true: no look has begun since the last hint
	}
}

// NewHints returns an empty set of hints.
func NewHints(o Options) *Hints {
	h := &Hints{options: o, wake: make(chan struct{}, 1)}
	h.mu.again = map[string]bool{}
	return h
}

// Add takes hints. It fails if too many are waiting, and the sender should then repeat them.
func (h *Hints) Add(keys []Key) error {
	paths := pathsOf(keys, h.options.Namespace)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range paths {
		if _, known := h.mu.again[p]; !known {
			if len(h.mu.again) >= mostHints {
				return errFull
			}
			h.enqueueLocked(p)
		}
		h.mu.again[p] = true
	}
	return nil
}

// pathsOf returns all paths at which the namespace shows keys.
func pathsOf(keys []Key, names Namespace) (paths []string) {
	for _, m := range names.Mounts() {
		bucket, prefix, ok := scheme.Bucket(m.UFS)
		for _, k := range keys {
			rel, inside := strings.CutPrefix(k.Name, prefix)
			if !ok || k.Bucket != bucket || !inside || rel == "" {
				continue
			}
			p := strings.TrimSuffix(m.Path, "/") + "/" + rel
			if clean, err := metastore.CleanPath("event", p); err == nil && clean == strings.TrimSuffix(p, "/") && names.MountAt(clean).ID == m.ID {
				paths = append(paths, p)
			}
		}
	}
	return paths
}

func (h *Hints) enqueueLocked(p string) {
	h.mu.order = append(h.mu.order, p)
	h.signal()
}

func (h *Hints) signal() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// Run looks at the paths until ctx ends.
func (h *Hints) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for range looksAtOnce {
		running.Go(func() {
			for p, ok := h.next(ctx); ok; p, ok = h.next(ctx) {
				h.look(ctx, p)
			}
		})
	}
}

func (h *Hints) look(ctx context.Context, p string) {
	err := h.options.Look(ctx, p)
	if err == ErrBusy {
		time.AfterFunc(busyPause, func() { h.finish(p, true) })
		return
	}
	if err != nil && ctx.Err() == nil {
		h.options.Log.Warn("cannot look at the key of a bucket event", "path", p, "err", err)
	}
	h.finish(p, false)
}

// next waits for a path to look at. ok is false when ctx has ended.
func (h *Hints) next(ctx context.Context) (p string, ok bool) {
	for ctx.Err() == nil {
		if p, ok = h.pop(); ok {
			return p, true
		}
		select {
		case <-h.wake:
		case <-ctx.Done():
		}
	}
	return "", false
}

func (h *Hints) pop() (p string, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.mu.order) == 0 {
		return "", false
	}
	p, h.mu.order = h.mu.order[0], h.mu.order[1:]
	if h.mu.again[p] = false; len(h.mu.order) > 0 {
		h.signal()
	}
	return p, true
}

func (h *Hints) finish(p string, repeat bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if repeat || h.mu.again[p] {
		h.enqueueLocked(p)
	} else {
		delete(h.mu.again, p)
	}
}
