package metasync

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
	looksAtOnce = 8 // the budget of work that nobody waits for; a look may list a whole directory
	busyPause   = 100 * time.Millisecond
	mostTries   = 10 // of a look that fails, with pauses that double from a second on
)

// ErrHintsBusy is what [HintOptions.Look] returns to be called again a little later.
var ErrHintsBusy = errors.New("the path is being read from its source")

var errFull = errors.New("too many bucket events are waiting")

// HintNamespace is the table of mounts.
type HintNamespace interface {
	Mounts() []metastore.Mount
	MountAt(path string) metastore.Mount
}

// HintOptions are what [Hints] need.
type HintOptions struct {
	Namespace HintNamespace
	// Look compares one key with the namespace. It gets the key's path, which ends in a slash if the key does.
	Look func(ctx context.Context, path string) error
	Log  *slog.Logger
}

// Hints has the paths of keys looked at, for one leadership.
//
// Each hint is followed by a look that begins after it. Hints about one path share that look, and two looks at one path never overlap,
// so an older answer cannot overwrite a newer one.
type Hints struct {
	options HintOptions
	wake    chan struct{} // a token: the order is not empty

	mu struct {
		sync.Mutex
		order []string
		paths map[string]*hint // all that wait or are being looked at
	}
}

// hint is the state of one path.
type hint struct {
	next     *outcome // of the look that begins next; nil: none is needed
	current  *outcome // of the one that is under way
	failures int
}

// outcome is the result of one look.
type outcome struct {
	done  chan struct{}
	retry *outcome // if it has failed and is repeated
	err   error
}

// NewHints returns an empty set of hints.
func NewHints(o HintOptions) *Hints {
	h := &Hints{options: o, wake: make(chan struct{}, 1)}
	h.mu.paths = map[string]*hint{}
	return h
}

// Add takes hints. It fails if too many are waiting, and the sender should then repeat them.
func (h *Hints) Add(keys []EventKey) error {
	_, err := h.add(keys)
	return err
}

// Apply is Add that returns when the namespace has what the looks have found.
func (h *Hints) Apply(ctx context.Context, keys []EventKey) error {
	looks, err := h.add(keys)
	for err == nil && len(looks) > 0 {
		select {
		case <-looks[0].done:
		case <-ctx.Done():
			return ctx.Err()
		}
		if o := looks[0]; o.retry != nil {
			looks[0] = o.retry
		} else {
			looks, err = looks[1:], o.err
		}
	}
	return err
}

func (h *Hints) add(keys []EventKey) (looks []*outcome, err error) {
	paths := pathsOf(keys, h.options.Namespace)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range paths {
		if h.mu.paths[p] == nil {
			if len(h.mu.paths) >= mostHints {
				return nil, errFull
			}
			h.mu.paths[p] = &hint{}
			h.enqueueLocked(p)
		}
		looks = append(looks, h.mu.paths[p].request())
	}
	return looks, nil
}

func (x *hint) request() *outcome {
	if x.next == nil {
		x.next = &outcome{done: make(chan struct{})}
	}
	return x.next
}

// pathsOf returns all paths at which the namespace shows keys.
func pathsOf(keys []EventKey, names HintNamespace) (paths []string) {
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
				h.finish(ctx, p, h.options.Look(ctx, p))
			}
		})
	}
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
	x := h.mu.paths[p]
	if x.current, x.next = x.next, nil; len(h.mu.order) > 0 {
		h.signal()
	}
	return p, true
}

// finish records the result of a look, and schedules the next one if that is needed.
func (h *Hints) finish(ctx context.Context, p string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x, wait := h.mu.paths[p], time.Duration(0)
	switch {
	case err == nil || ctx.Err() != nil:
		x.failures = 0
	case err == ErrHintsBusy:
		wait = busyPause
	case x.failures+1 < mostTries:
		wait = min(leastPause<<x.failures, mostPause)
		x.failures++
	default:
		h.options.Log.Warn("cannot look at the key of a bucket event", "path", p, "err", err)
	}
	x.current.err = err
	defer close(x.current.done)
	switch {
	case wait > 0:
		x.current.retry = x.request()
		time.AfterFunc(wait, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.enqueueLocked(p)
		})
	case x.next != nil:
		h.enqueueLocked(p)
	default:
		delete(h.mu.paths, p)
	}
}
