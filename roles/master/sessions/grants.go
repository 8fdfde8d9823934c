package sessions

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// A tree that is recalled twice within contendedWithin is not granted for contendedFor, nor is any above it.
const (
	contendedWithin = time.Minute
	contendedFor    = 10 * time.Second
	mostRemembered  = 4096
)

// RecallCause says whether a recall counts against its tree.
type RecallCause bool

// The causes.
const (
	Contending RecallCause = true  // another client uses the tree
	Incidental RecallCause = false // such as a report on all pending changes
)

// RecallOptions are what [Recalls] need of a leadership.
type RecallOptions struct {
	Began  time.Time
	Grants func() []metastore.Grant
	// Notify asks a mount to release a tree, and LeasedUntil says until when that mount may be queueing changes without having heard of it.
	Notify      func(session uint64, tree string)
	LeasedUntil func(session uint64) time.Time
	Revoke      func(metastore.Grant) error
	Go          func(func())
}

// Recalls takes trees back from the mounts that hold them ([metastore.Grant]), for other clients that read or change something there. It
// serves one leadership.
//
// A holder releases a tree with the list that has its last change there. If its lease ends first, or it takes longer than
// [wire.DemandWait], the grant is revoked. Either way it has stopped queueing by then: it needs a lease for that, and gets none before
// the notice.
type Recalls struct {
	options           RecallOptions
	ctx               context.Context // of the leadership
	recalled, revoked atomic.Int64

	mu       sync.Mutex
	underWay map[metastore.Grant]*recall
	history  map[string]contention // by tree
	watchers map[*watcher]bool     // see [Recalls.UntilRecalled]
}

type watcher struct {
	queue  uint64
	cancel context.CancelFunc
}

type recall struct {
	released chan struct{} // a token: the holder has sent a list
	over     chan struct{}
	err      error // set before over is closed
	counted  bool
}

type contention struct {
	last  time.Time
	again bool // the recall before was recent, too
}

// NewRecalls returns the recalls of a leadership that ends with ctx.
func NewRecalls(ctx context.Context, o RecallOptions) *Recalls {
	return &Recalls{options: o, ctx: ctx, underWay: map[metastore.Grant]*recall{}, history: map[string]contention{}, watchers: map[*watcher]bool{}}
}

// Await returns when some grants have ended.
func (r *Recalls) Await(ctx context.Context, grants []metastore.Grant, cause RecallCause) error {
	var all []*recall
	for _, g := range grants {
		all = append(all, r.begin(g, cause))
	}
	for _, one := range all {
		select {
		case <-one.over:
		case <-ctx.Done():
			return ctx.Err()
		}
		if one.err != nil {
			return one.err
		}
	}
	return nil
}

// Begin recalls a grant without waiting for its end.
func (r *Recalls) Begin(g metastore.Grant, cause RecallCause) { r.begin(g, cause) }

func (r *Recalls) begin(g metastore.Grant, cause RecallCause) *recall {
	r.mu.Lock()
	defer r.mu.Unlock()
	one := r.underWay[g]
	if one == nil {
		one = &recall{released: make(chan struct{}, 1), over: make(chan struct{})}
		r.underWay[g] = one
		r.recalled.Add(1)
		r.options.Go(func() { r.finish(g, one, r.run(g, one)) })
		for w := range r.watchers {
			if w.queue == g.Queue {
				w.cancel()
			}
		}
	}
	if cause == Contending && !one.counted {
		one.counted = true
		r.countLocked(g.Tree)
	}
	return one
}

func (r *Recalls) run(g metastore.Grant, one *recall) error {
	o := r.options
	o.Notify(g.Session, g.Tree)
	limit := time.Now().Add(wire.DemandWait)
	for slices.Contains(o.Grants(), g) {
		leased := max(time.Until(o.LeasedUntil(g.Session)), time.Until(o.Began.Add(wire.SessionLease))) // the leader before may have given one
		left := min(leased, time.Until(limit))
		if left <= 0 {
			r.revoked.Add(1)
			return o.Revoke(g)
		}
		select {
		case <-one.released:
		case <-time.After(left):
		case <-r.ctx.Done():
			return r.ctx.Err()
		}
	}
	return nil
}

func (r *Recalls) finish(g metastore.Grant, one *recall, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.underWay, g)
	one.err = err
	close(one.over)
}

// UntilRecalled returns a context that ends as soon as a recall waits for the next list of a queue. The caller must call stop.
func (r *Recalls) UntilRecalled(ctx context.Context, queue uint64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	w, held := &watcher{queue, cancel}, r.options.Grants()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchers[w] = true
	if slices.ContainsFunc(held, func(g metastore.Grant) bool { return g.Queue == queue && r.underWay[g] != nil }) {
		cancel()
	}
	return ctx, func() {
		cancel()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.watchers, w)
	}
}

// ListApplied is called after each list of a queue, which may have released trees.
func (r *Recalls) ListApplied(queue uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for g, one := range r.underWay {
		if g.Queue == queue {
			select {
			case one.released <- struct{}{}:
			default:
			}
		}
	}
}

func (r *Recalls) countLocked(tree string) {
	if len(r.history) >= mostRemembered {
		maps.DeleteFunc(r.history, func(_ string, c contention) bool { return !c.again || time.Since(c.last) > contendedFor })
	}
	r.history[tree] = contention{last: time.Now(), again: time.Since(r.history[tree].last) < contendedWithin}
}

// Contended reports whether a tree is not to be granted, because it or one below it is being recalled or is recalled often.
func (r *Recalls) Contended(tree string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for g := range r.underWay {
		if metastore.PathWithin(g.Tree, tree) {
			return true
		}
	}
	for recalled, c := range r.history {
		if c.again && metastore.PathWithin(recalled, tree) && time.Since(c.last) < contendedFor {
			return true
		}
	}
	return false
}

// Counts returns how many grants were recalled, and how many of those had to be revoked.
func (r *Recalls) Counts() (recalled, revoked int64) { return r.recalled.Load(), r.revoked.Load() }

// SessionOf returns the id of a client's session, if it has exactly one.
func (t *Table) SessionOf(client string) (id uint64, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.onlySessionLocked(client); s != nil {
		return s.id, true
	}
	return 0, false
}

// Recall asks a mount to release a tree. It gets no later lease before that notice. One without a stream releases all by itself.
func (t *Table) Recall(id uint64, tree string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessions[id]; s != nil && s.stream != nil {
		n := s.stream.noticeLocked()
		n.Recalled = append(n.Recalled, tree)
	}
}

// LeasedUntil returns the end of a mount's lease. It is zero if the session has ended.
func (t *Table) LeasedUntil(id uint64) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessions[id]; s != nil {
		return s.leased
	}
	return time.Time{}
}

// OthersInside reports whether any mount but one may have cached something below a directory.
func (t *Table) OthersInside(dir string, except uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := maps.Clone(t.absent)
	for _, alias := range t.aliases(dir) {
		t.subscriptions.Inside(alias, found)
	}
	delete(found, t.sessions[except])
	return len(found) > 0
}

// RecallScope is what a call reads or changes.
type RecallScope struct {
	Paths []string // as the caller has written them
	Files []int64  // numbers
	Reach metastore.Reach
	Cause RecallCause
}

// Empty reports whether the call concerns no tree.
func (s RecallScope) Empty() bool { return len(s.Paths)+len(s.Files) == 0 }

// RecallScopeOf returns that of a request. One that is not named here reaches all below each of its paths, so a call that is added later recalls
// too much rather than too little.
func RecallScopeOf(req any) RecallScope {
	s := RecallScope{Paths: pathsOf(req), Reach: metastore.ReachTree, Cause: Contending}
	if r, is := req.(interface{ GetNumber() int64 }); is {
		s.Files = []int64{r.GetNumber()}
	}
	switch r := req.(type) {
	case *clusterpb.GetQuotaRequest: // a held tree has no quota
		return RecallScope{}
	case *clusterpb.CheckWritesRequest: // it concerns the stores alone
		return RecallScope{}
	case *clusterpb.BacklogRequest: // monitoring asks again and again
		s.Paths, s.Cause = []string{cmp.Or(r.GetPath(), "/")}, Incidental
	case *clusterpb.BackupRequest:
		s.Paths, s.Cause = []string{"/"}, Incidental
	case *pb.GetStatusPRequest, *pb.GetStatusBatchPRequest, *pb.CheckAccessPRequest, *pb.GetLinkTargetPRequest, *pb.CreateDirectoryPRequest,
		*clusterpb.DescribeObjectRequest, *clusterpb.FindRequest:
		s.Reach = metastore.ReachEntry
	case *clusterpb.ListPageRequest, *pb.ListStatusPRequest:
		s.Reach = metastore.ReachListing
	}
	return s
}

func pathsOf(req any) (paths []string) {
	if r, is := req.(interface{ GetPath() string }); is {
		paths = append(paths, r.GetPath())
	}
	switch r := req.(type) {
	case interface{ GetPaths() []string }:
		paths = append(paths, r.GetPaths()...)
	case interface{ GetGoosefsPath() string }:
		paths = append(paths, r.GetGoosefsPath())
	case interface{ GetLink() string }:
		paths = append(paths, r.GetLink())
	case interface{ GetDstPath() string }:
		paths = append(paths, r.GetDstPath())
	case interface{ GetTarget() string }:
		paths = append(paths, r.GetTarget())
	case interface{ GetNamespace() string }:
		paths = append(paths, "/"+r.GetNamespace())
	case *clusterpb.StartLoadRequest:
		paths = append(paths, r.GetSelection().GetPath())
	}
	return slices.DeleteFunc(paths, func(p string) bool { return p == "" || p[0] != '/' })
}

// Unpushed are the commands that may have been applied, and of which mounts have not been notified yet. A mount must know of all changes
// before its grant. The zero value is empty.
type Unpushed struct {
	mu       sync.Mutex
	commands map[chan struct{}]bool
}

// Begin is called before a command is proposed. pushed may be called more than once.
func (u *Unpushed) Begin() (pushed func()) {
	done := make(chan struct{})
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.commands == nil {
		u.commands = map[chan struct{}]bool{}
	}
	u.commands[done] = true
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.commands[done] {
			delete(u.commands, done)
			close(done)
		}
	}
}

// Await returns when all commands that have begun so far are pushed.
func (u *Unpushed) Await(ctx context.Context) error {
	u.mu.Lock()
	begun := slices.Collect(maps.Keys(u.commands))
	u.mu.Unlock()
	for _, done := range begun {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
