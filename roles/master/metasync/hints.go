package metasync

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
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

// SyncKey compares the namespace with one key of a bucket, without a listing. key is its path, and ends in a slash for a directory's marker.
func (l *Syncer) SyncKey(ctx context.Context, key string) error {
	p, marker := strings.CutSuffix(key, "/")
	l.misses.drop(p)
	for range Tries {
		if err := l.trySyncKey(ctx, p, marker); !Outdated(err) {
			return err
		}
	}
	return ChangesTooOften("stat", p)
}

// affectedBy returns the highest path that a change of r's key can add, replace or remove. It is empty if the namespace says nothing about
// the key, or the source has no say.
func affectedBy(r metastore.Resolution) string {
	switch {
	case r.Mount.ID == 0 || r.Pending || r.Path == r.Mount.Path:
		return ""
	case r.Inode != nil || !r.Deepest.Dir:
		return r.DeepestPath
	case r.Deepest.ChildrenLoaded:
		return syncMissing.target(r)
	}
	return ""
}

// beingRead reports whether a lookup or a listing is under way that may bring an older state of r into the namespace. The listing ahead of a
// walk may go on for hours, so it counts only if the key would not be looked up. Otherwise that lookup overtakes it.
func (l *Syncer) beingRead(r metastore.Resolution) bool {
	tree := func(s scope) bool { return s.flat && (s.after == "" || affectedBy(r) == "") }
	for p := r.DeepestPath; ; p = path.Dir(p) {
		if l.loads.running(p, tree) {
			return true
		}
		if p == "/" {
			break
		}
	}
	directory := func(s scope) bool { return !s.flat }
	return l.loads.running(r.DeepestPath, directory) || l.loads.running(path.Dir(r.DeepestPath), directory) ||
		l.flights.underWay("stat "+r.DeepestPath, "stat "+syncMissing.target(r))
}

func (l *Syncer) trySyncKey(ctx context.Context, p string, marker bool) error {
	r, err := l.store.Resolve(p)
	if err != nil {
		return err
	}
	if l.beingRead(r) {
		return ErrHintsBusy
	}
	if r, err = l.store.Resolve(p); err != nil || affectedBy(r) == "" { // a listing may have ended just now
		return err
	}
	top := affectedBy(r)
	look, err := l.leader.Look(ctx, path.Dir(top))
	if err != nil {
		return err
	}
	defer look.End()
	if r, err = l.store.Resolve(p); err != nil || r.Pending {
		return err
	}
	succeeded := l.overtake(p)
	info, err := l.statKey(ctx, r, marker)
	switch errno := metastore.ErrnoOf(err); {
	case err == nil:
		err = l.enterKey(ctx, look, top, p, info)
	case errno == syscall.ENOENT:
		err = l.removeKey(ctx, look, r, marker)
	case errno == syscall.ENOTSUP:
		return l.SyncPath(ctx, top)
	case errno == syscall.EINVAL:
		return nil
	}
	if err == nil && !marker && (r.Inode == nil || !r.Inode.Dir) { // a key says nothing about a directory of its name
		succeeded()
	}
	return err
}

// statKey fails as [ufs.KeyReader.StatKey] does.
func (l *Syncer) statKey(ctx context.Context, r metastore.Resolution, marker bool) (info ufs.Info, err error) {
	src, err := l.sources.Get(r.Mount)
	if err != nil {
		return info, err
	}
	name := r.Rel
	if marker {
		name += "/"
	}
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) (err error) {
		reader, able := u.(ufs.KeyReader)
		if !able {
			return syscall.ENOTSUP
		}
		began, attributed := time.Now(), false
		if info, attributed, err = reader.StatKey(ctx, name); err != nil || !attributed || r.Inode != nil && EntryOf(info).Same(r.Inode) {
			return err
		}
		found := []ufs.Info{info}
		err = l.describe(ctx, u, description{dir: metastore.Resolution{Path: path.Dir(r.Path), Rel: ufs.Parent(r.Rel)}, began: began, lookup: true}, found)
		if info = found[0]; err == nil {
			err = info.Omitted
		}
		return err
	})
	return info, err
}

// enterKey loads the key at p, and the directories from top on that it implies. A known directory hides an object of its name.
func (l *Syncer) enterKey(ctx context.Context, look *writeback.Look, top, p string, info ufs.Info) error {
	if p != top {
		if err := l.enterKey(ctx, look, top, path.Dir(p), ufs.Info{Dir: true}); err != nil {
			return err
		}
	}
	info.Name = path.Base(p)
	known, err := l.store.Resolve(p)
	if err != nil || known.Inode != nil && (known.Inode.Dir || EntryOf(info).Same(known.Inode)) {
		return err
	}
	return l.loadOne(ctx, look, p, metastore.LoadEntries{Entries: []metastore.Entry{EntryOf(info)}})
}

// removeKey takes away what the namespace had of a key before it was found missing. Only a listing tells whether a directory that
// is empty afterwards still exists.
func (l *Syncer) removeKey(ctx context.Context, look *writeback.Look, r metastore.Resolution, marker bool) error {
	n, dir := r.Inode, r.Path
	if n == nil || n.Dir != marker || NotInUFS(*n) {
		return nil
	}
	if !marker {
		if err := l.loadOne(ctx, look, r.Path, metastore.LoadEntries{Gone: []metastore.Gone{{Name: n.Name, ID: n.ID}}}); err != nil {
			return err
		}
		dir = path.Dir(dir)
	}
	for ; dir != r.Mount.Path; dir = path.Dir(dir) {
		d, err := l.store.Resolve(dir)
		if err != nil || d.Inode == nil || d.Inode.Children > 0 || NotInUFS(*d.Inode) {
			return err
		}
		if err := l.SyncPath(ctx, dir); err != nil {
			return err
		}
	}
	return nil
}

// loadOne applies a command about one path to its directory.
func (l *Syncer) loadOne(ctx context.Context, look *writeback.Look, p string, c metastore.LoadEntries) error {
	parent, err := l.store.Resolve(path.Dir(p))
	if err != nil || parent.Inode == nil || !parent.Inode.Dir {
		return err
	}
	c.Header = l.leader.Header()
	return l.LoadEntries(ctx, look, parent, c, p)
}
