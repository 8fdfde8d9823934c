package fuse

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"

	"golang.org/x/sync/errgroup"
)

const (
	// settleWait bounds the time for which other hosts wait for this kernel.
	settleWait    = time.Second
	followsAtOnce = 32
)

// batch is what the kernel is to forget.
type batch struct {
	paths []string
	nodes []uint64
	all   bool
}

// stage is the work of one goroutine that tells the kernel.
type stage struct {
	wake chan struct{} // holds one

	mu          sync.Mutex
	next        batch
	added, done uint64        // batches
	progress    chan struct{} // closed and replaced when done rises
}

func newStage() *stage { return &stage{wake: make(chan struct{}, 1), progress: make(chan struct{})} }

func (s *stage) add(b batch) {
	s.mu.Lock()
	s.next = batch{append(s.next.paths, b.paths...), append(s.next.nodes, b.nodes...), s.next.all || b.all}
	if len(s.next.paths) == cap(s.next.paths) { // repeated paths must not pile up behind a slow batch
		slices.Sort(s.next.paths)
		s.next.paths = slices.Compact(s.next.paths)
		s.next.paths = slices.Grow(s.next.paths, len(s.next.paths))
	}
	s.added++
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// behind says whether a batch waits for the one that is being done.
func (s *stage) behind() bool { return len(s.wake) > 0 }

// run does all batches, until ctx ends.
func (s *stage) run(ctx context.Context, do func(batch)) {
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		b, upTo := s.next, s.added
		s.next = batch{}
		s.mu.Unlock()
		slices.Sort(b.paths)
		slices.Sort(b.nodes)
		do(batch{slices.Compact(b.paths), slices.Compact(b.nodes), b.all})
		s.mu.Lock()
		s.done = upTo
		close(s.progress)
		s.progress = make(chan struct{})
		s.mu.Unlock()
	}
}

// await returns when all that has been added is done, or ctx ends.
func (s *stage) await(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for upTo := s.added; s.done < upTo && ctx.Err() == nil; {
		progress := s.progress
		s.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
}

// Settle implements [client.Observer].
func (f *invalidator) Settle(ctx context.Context) {
	waiting, stop := context.WithTimeout(ctx, settleWait)
	defer stop()
	f.nodes.await(waiting)
	if f.names.await(waiting); waiting.Err() == nil {
		f.expiries.await(waiting, func(dir uint64) bool { return f.m.skipsLocked(dir) && f.m.notifier.waitsFor(dir) })
		return
	}
	told := make(chan struct{})
	f.expiries.giveUp(told) // of names that have not even been found yet
	go func() {
		defer close(told)
		f.nodes.await(ctx)
		f.names.await(ctx)
		f.expiries.await(ctx, nil)
	}()
}

// skipsLocked reports whether other hosts go on while the kernel cannot be told of a name, since its directory is locked. A change of this
// mount may be waiting for them. They do wait for programs that only list the directory, whose answers may bring the kernel outdated entries.
func (m *view) skipsLocked(dir uint64) bool {
	return m.changes != nil && (m.changes.underWay.Load() > 0 || !m.handles.hasDir(node{m, dir}))
}

// run tells the kernel, until ctx ends.
func (f *invalidator) run(ctx context.Context) {
	var names sync.WaitGroup
	defer f.expiries.running.Wait()
	defer names.Wait()
	again, fenced := newStage(), newStage()
	names.Go(func() { f.names.run(ctx, func(b batch) { f.tellNames(b); fenced.add(batch{paths: b.paths}) }) })
	names.Go(func() { fenced.run(ctx, func(b batch) { f.passFences(ctx, b) }) })
	names.Go(func() { again.run(ctx, func(b batch) { f.repeat(ctx, b) }) })
	names.Go(func() { f.doubts.run(ctx, f.m.verify) })
	f.nodes.run(ctx, func(b batch) {
		if b.all {
			f.m.notifyAll(false)
		}
		for _, p := range b.paths {
			f.m.notifyAttributes(p)
		}
		f.follow(ctx, b.nodes)
		f.names.add(b)
		again.add(batch{paths: b.paths, nodes: b.nodes})
	})
}

// repeat tells the kernel of paths and moved directories once more, after a while.
func (f *invalidator) repeat(ctx context.Context, b batch) {
	if !retry.Sleep(ctx, repeatAfter) {
		return
	}
	for _, p := range b.paths {
		f.m.notify(p)
	}
	for _, id := range b.nodes { // a new name may have been locked, or cached as that of another directory
		node{f.m, id}.showPath(ctx)
	}
}

func (f *invalidator) tellNames(b batch) {
	if b.all {
		f.m.notifyAll(true)
	}
	for _, p := range b.paths {
		f.m.notifyNames(p, f.expiries.add)
	}
}

// passFences lets the takers of locks go on, when the kernel has been told of all names before their fences.
func (f *invalidator) passFences(ctx context.Context, b batch) {
	if f.m.locks != nil {
		f.expiries.await(ctx, nil)
		f.m.locks.fences.pass(b.paths, f.m.trust.since.Load())
	}
}

// follow has the kernel ask again for nodes. Of directories and open files it finds out what has changed, and waits for that a while.
func (f *invalidator) follow(ctx context.Context, nodes []uint64) {
	var followed []node
	for _, id := range nodes {
		n := node{f.m, id}
		known, _ := f.m.nodes.get(id)
		f.m.notifier.attributes(id, known.kind)
		if known.kind == syscall.S_IFDIR || n.isOpen() || f.m.withoutOpen() && known.used {
			followed = append(followed, n)
		}
	}
	if len(followed) == 0 {
		return
	}
	runFor(ctx, settleWait, func() {
		var all errgroup.Group
		all.SetLimit(followsAtOnce)
		for _, n := range followed {
			all.Go(func() error { n.follow(ctx); return nil })
		}
		_ = all.Wait()
	})
}

// follow finds out what has become of a node, and has the kernel drop pages that are outdated.
func (n node) follow(ctx context.Context) {
	info, err := n.locate(ctx)
	if err != nil {
		return // it is gone, or is asked for again when the masters are back
	}
	f := n.draft()
	if f == nil {
		n.show(info)
		n.opened().showShorter()
		n.showPath(ctx)
		return
	}
	runUntil(f.Publishing, n.showLatest) // a request that publishes may hold a page, and wait for the very host that waits for this one
	// A shorter file catches up now, while it has a name. Growth waits for a reader, or hosts that append would publish in turns without end.
	if f.ShrinksAtCatchUp() {
		runUntil(n.m.invalidator.nodes.behind, func() { // the next push may be that of a host for which this publication waits
			_ = f.CatchUp(ctx) // reads and the writer hear of an error
			n.showLatest()
		})
	}
}

// notify makes the kernel forget what it knows of path.
func (m *view) notify(p string) {
	m.notifyAttributes(p)
	m.notifyNames(p, m.expire)
}

// notifyAttributes makes the kernel forget those of path, of its directory, and of what is in it. That waits for no request.
func (m *view) notifyAttributes(p string) {
	dir, _, known := m.find(p)
	if dir != 0 {
		m.notifier.attributes(dir, syscall.S_IFDIR)
	}
	if known.node == 0 {
		return
	}
	m.notifier.attributes(known.node, known.kind)
	for _, child := range m.nodes.children(known.node) {
		if child.kind != syscall.S_IFDIR {
			m.notifier.attributes(child.node, child.kind)
		}
	}
}

// notifyNames has expire make the kernel ask again for path, and for the files in it. For directories in it, it asks every second.
func (m *view) notifyNames(p string, expire func(dir uint64, name string)) {
	dir, name, known := m.find(p)
	if dir != 0 {
		expire(dir, name)
	}
	for _, child := range m.nodes.children(known.node) {
		if child.kind != syscall.S_IFDIR {
			m.doubt(known.node, child.name, expire)
		}
	}
}

// notifyAll makes the kernel forget all attributes, or all names. unknown are nodes of which it knows nothing.
func (m *view) notifyAll(names bool) (unknown []uint64) {
	for _, node := range m.nodes.nodes() {
		switch known, _ := m.nodes.get(node); {
		case names && known.dir != 0 && known.kind != syscall.S_IFDIR:
			m.doubt(known.dir, known.name, m.expire)
		case !names && !m.notifier.attributes(node, known.kind):
			unknown = append(unknown, node)
		}
	}
	return unknown
}

// fences are paths of no file that come with the changes that masters push. When one has come, the kernel was told of all changes
// before it. The zero value knows of none.
type fences struct {
	mu     sync.Mutex
	stream uint64 // trust.since of the stream that passed and forgotten are of. A restored cluster numbers its fences anew.
	passed map[string]bool
	more   chan struct{} // closed when one passes

	// forgotten is the last of those that were dropped from passed: most are other mounts', and nobody here waits for them. The masters
	// number fences in order, so an earlier one needs no waiting either.
	forgotten string
}

const (
	fenceMark = "\x00"
	fencePoll = 100 * time.Millisecond
	mostPast  = 1 << 10 // that are remembered
)

// pass notes fences among paths that the kernel was told of.
func (f *fences) pass(paths []string, stream uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if stream != f.stream {
		f.stream, f.passed, f.forgotten = stream, nil, ""
	}
	for _, p := range paths {
		if !strings.HasPrefix(p, fenceMark) {
			continue
		}
		if len(f.passed) >= mostPast {
			f.forgotten, f.passed = slices.MaxFunc(slices.Collect(maps.Keys(f.passed)), compareFences), nil
		}
		setKey(&f.passed, p, true)
	}
	if f.more != nil {
		close(f.more)
		f.more = nil
	}
}

// compareFences orders fences by their numbers, which have no leading zeros.
func compareFences(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}

// await returns when a fence has passed. Empty is none. since is that of the stream when the fence was asked for. If the masters push nothing
// now, or have begun anew, it returns when nothing from before is believed any more.
func (f *fences) await(ctx context.Context, fence string, since uint64, t *trust) {
	if fence == "" {
		return
	}
	for began := time.Now(); ctx.Err() == nil; {
		now := t.since.Load()
		if (now == 0 || now != since) && time.Since(began) > unconfirmed {
			return
		}
		f.mu.Lock()
		if f.stream == now && (f.passed[fence] || compareFences(fence, f.forgotten) <= 0) {
			delete(f.passed, fence)
			f.mu.Unlock()
			return
		}
		if f.more == nil {
			f.more = make(chan struct{})
		}
		more := f.more
		f.mu.Unlock()
		select {
		case <-more:
		case <-time.After(fencePoll):
		}
	}
}

// blockedAfter is when the kernel is taken to wait for a request of this mount. That request may wait for another mount, which may be
// in the same state. So other hosts are let go on, and until the kernel has been told, each open has it look up its path again.
const blockedAfter = 5 * time.Millisecond

// expiries has the kernel forget names. That needs the lock of their directory, which a request may hold for long. So each directory has
// its own goroutine, and holds up no other.
type expiries struct {
	expire   func(dir uint64, name string)
	running  sync.WaitGroup
	overdue  atomic.Int64              // waits that have been given up, for names that the kernel still believes
	caughtUp atomic.Pointer[time.Time] // when the last of them has ended

	mu   sync.Mutex
	dirs map[uint64]*expiry
}

// expiry is the work in one directory.
type expiry struct {
	dir uint64

	// Guarded by the lock of the expiries.
	names map[string]bool // that come next
	next  chan struct{}   // closed when those are done
	last  chan struct{}   // closed when all that has been added is done
}

func newExpiries(expire func(dir uint64, name string)) *expiries {
	return &expiries{expire: expire, dirs: map[uint64]*expiry{}}
}

func (x *expiries) add(dir uint64, name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.dirs[dir]
	if e == nil {
		e = &expiry{dir: dir}
		x.dirs[dir] = e
		x.running.Go(func() { x.work(dir, e) })
	}
	if e.names == nil {
		e.names, e.next = map[string]bool{}, make(chan struct{})
	}
	e.names[name], e.last = true, e.next
}

func (x *expiries) work(dir uint64, e *expiry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for e.names != nil {
		names, done := e.names, e.next
		e.names = nil
		x.mu.Unlock()
		for name := range names {
			x.expire(dir, name)
		}
		close(done)
		x.mu.Lock()
	}
	delete(x.dirs, dir)
}

// await returns when the kernel has been told of all names so far, or ctx ends. It does not wait for a directory for which
// skip reports true. skip may be nil.
func (x *expiries) await(ctx context.Context, skip func(dir uint64) bool) {
	pending := map[*expiry]chan struct{}{}
	x.mu.Lock()
	for _, e := range x.dirs {
		pending[e] = e.last
	}
	x.mu.Unlock()
	for e, done := range pending {
		for pending[e] != nil {
			select {
			case <-done:
				delete(pending, e)
			case <-time.After(blockedAfter):
				for e, done := range pending {
					if skip != nil && skip(e.dir) {
						x.giveUp(done)
						delete(pending, e)
					}
				}
			case <-ctx.Done():
				for _, done := range pending {
					x.giveUp(done)
				}
				return
			}
		}
	}
}

func (x *expiries) giveUp(done <-chan struct{}) {
	x.overdue.Add(1)
	go func() {
		<-done
		x.caughtUp.Store(new(time.Now()))
		x.overdue.Add(-1)
	}()
}

// walkWithin is how long after the kernel has followed a name its request may come.
const walkWithin = 200 * time.Millisecond

// doubted says whether a request may have come by a name whose change has returned on another host.
func (x *expiries) doubted() bool {
	if x.overdue.Load() > 0 {
		return true
	}
	at := x.caughtUp.Load()
	return at != nil && time.Since(*at) < walkWithin
}
