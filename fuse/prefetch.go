package fuse

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/fuse/prefetch"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/ufs"
)

const (
	prefetchBatch   = 64                    // files that are asked for together, at most
	prefetchBatches = 12                    // under way
	prefetchGather  = 20 * time.Millisecond // between two batches that are not full
	prefetchTimeout = time.Minute           // of a batch, and of a listing
	prefetchPause   = 30 * time.Second      // after a failure
	prefetchShare   = 128                   // bytes of Options.Memory for each entry that the plan may remember
)

// prefetcher tells a [prefetch.Plan] of the files that are opened, and does what it decides (Options.Prefetch).
type prefetcher struct {
	tree    Tree          // nil: nothing is prefetched
	active  atomic.Bool   // the plan is not empty
	batches chan struct{} // holds one for each batch under way
	wg      sync.WaitGroup

	walks struct {
		sync.Mutex              // no other lock is taken while it is held
		recent     []*walkedDir // the one that was walked last in front
	}
	mu struct {
		sync.Mutex // no other lock is taken while it is held
		plan       *prefetch.Plan
		running    bool                // a goroutine asks the plan what to do
		paused     time.Time           // until then nothing is fetched
		failed     map[int64]time.Time // the same for single workers, by id
		listing    int                 // directories that are being listed ahead
		ended      bool
	}
}

func newPrefetcher(tree Tree, o Options) *prefetcher {
	p := &prefetcher{batches: make(chan struct{}, prefetchBatches)}
	p.mu.plan, p.mu.failed = prefetch.New(int(o.Memory/prefetchShare)), make(map[int64]time.Time)
	if o.Prefetch {
		p.tree = tree
	}
	return p
}

// file is what the plan is told of a file. It is false if the file does not count.
func (p *prefetcher) file(info client.Info) (f prefetch.File, counts bool) {
	if typeOf(info) != syscall.S_IFREG || info.Length == 0 || info.Length > prefetch.Largest {
		return f, false
	}
	worker, counts := p.tree.PrefetchWorker(info)
	return prefetch.File{ID: info.ID, Size: info.Length, Worker: worker, Cached: firstBlockCached(info)}, counts
}

// opened is told of each open file whose bytes are needed, before its first read.
func (p *prefetcher) opened(n node) {
	if p.tree == nil {
		return
	}
	last := n.lastEntry()
	if last == nil {
		return
	}
	f, counts := p.file(last.Info)
	f.Cached = f.Cached || n.m.firstReads.since(n.id, last)
	if !counts || f.Cached && !p.active.Load() {
		return
	}
	dir, now := strings.TrimPrefix(path.Dir(n.path()), n.m.opts.Root), time.Now()
	if dir == "." { // it has no name any more
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !now.Before(p.mu.paused) {
		p.mu.plan.Read(now, dir, f)
		p.active.Store(!p.mu.plan.Empty())
		p.wakeLocked(n.m)
	}
}

// waited is told how long the first bytes of a file took.
func (p *prefetcher) waited(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.plan.Waited(d)
}

func (p *prefetcher) wakeLocked(m *view) {
	if p.mu.plan.Pending() && !p.mu.running && !p.mu.ended {
		p.mu.running = true
		p.wg.Go(func() { p.run(m) })
	}
}

// run does what the plan decides, until there is nothing to do. Batches end when the mount does, so it never waits for long then.
func (p *prefetcher) run(m *view) {
	for more := true; more; {
		p.batches <- struct{}{}
		usage := m.capacity.usage(m.serving)
		p.mu.Lock()
		files, listings := p.mu.plan.Next(prefetchBatch, usage.total-usage.used-m.readers.inUse.Load())
		p.mu.Unlock()
		for _, l := range listings {
			p.wg.Go(func() { p.list(m, l) })
		}
		p.wg.Go(func() {
			defer func() { <-p.batches }()
			p.fetch(m, files)
		})
		if len(files) < prefetchBatch {
			time.Sleep(prefetchGather)
		}
		p.mu.Lock()
		more = p.mu.plan.Pending() && !p.mu.ended
		p.mu.running = more
		p.mu.Unlock()
	}
}

// fetch has files cached, with one call to each worker. One that fails is left alone for a while.
func (p *prefetcher) fetch(m *view, files []prefetch.File) {
	ids := make(map[int64][]int64)
	p.mu.Lock()
	for _, f := range files {
		if !time.Now().Before(p.mu.failed[f.Worker]) {
			ids[f.Worker] = append(ids[f.Worker], f.ID)
		}
	}
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(m.serving, prefetchTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for worker, files := range ids {
		calls.Go(func() {
			if err := p.tree.Prefetch(ctx, worker, files); err != nil {
				m.log.Debug("cannot prefetch files", "worker", worker, "err", err)
				p.mu.Lock()
				defer p.mu.Unlock()
				p.mu.failed[worker] = time.Now().Add(prefetchPause)
			}
		})
	}
}

// list lists a directory for the plan. It asks the masters: the table of names does not follow which files are cached.
func (p *prefetcher) list(m *view, l prefetch.Listing) {
	ctx, cancel := context.WithTimeout(m.serving, prefetchTimeout)
	defer cancel()
	var files []prefetch.File
	var dirs []string
	left := l.Most
	for info, err := range p.tree.List(ufs.InPages(ctx), path.Join(m.opts.Root, l.Path), client.StatOptions{}) {
		if left--; err != nil || left < 0 {
			m.log.Debug("cannot list a directory for prefetch", "path", l.Path, "most", l.Most, "err", err)
			left = -1
			break
		}
		if f, counts := p.file(info); counts {
			files = append(files, f)
		} else if info.Dir && !info.MountPoint && validName(info.Name) { // another source is another tree
			dirs = append(dirs, info.Name)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if left < 0 {
		p.mu.plan.NotListed(l)
	} else {
		p.mu.plan.Listed(l, files, dirs)
	}
	p.wakeLocked(m)
}

// failed is told of reads that failed: the source may be sick. Nothing is fetched for a while.
func (p *prefetcher) failed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); !now.Before(p.mu.paused) {
		p.mu.paused = now.Add(prefetchPause)
		p.mu.plan.Cancel()
	}
}

// counts are the files that were prefetched and then opened, and those that were prefetched in vain.
func (p *prefetcher) counts() (used, vain, vainBytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.plan.Expire(time.Now())
	c := p.mu.plan.Counts()
	return c.Used, c.Vain, c.VainBytes
}

// end waits for the calls under way; the mount's context has ended.
func (p *prefetcher) end() {
	p.mu.Lock()
	p.mu.ended = true
	p.mu.Unlock()
	p.wg.Wait()
}

const (
	walksMost        = 64  // directories whose walks are followed
	listAheadAtOnce  = 32  // listings
	listAheadEntries = 500 // within one page. Beside a longer listing, the call for it is short
)

// walkedDir is a directory whose subdirectories a program lists.
type walkedDir struct {
	node  uint64
	first string      // the one that was listed first
	dirs  []names.Dir // by name; nil until another one is
	walk  prefetch.Walk
}

// listing is told of each directory that a program lists. It has the next ones listed for the table of names, as [prefetch.Walk] decides.
// That hides the call to the leader, which takes longer than a small directory's other requests. How to ask the source is the leader's decision.
func (p *prefetcher) listing(n dirNode) {
	if p.tree == nil {
		return
	}
	known, _ := n.m.nodes.get(n.id)
	if known.dir == 0 {
		return
	}
	parent := n.m.dir(known.dir)
	if !n.m.isListed(parent.asDir()) {
		return
	}
	next := slices.DeleteFunc(p.nextDirs(parent, known.name), n.m.isListed)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range next {
		if p.mu.ended || p.mu.listing >= listAheadAtOnce {
			return
		}
		p.mu.listing++
		p.wg.Go(func() { p.listAhead(n.m, d) })
	}
}

// nextDirs notes that a subdirectory is listed, and returns those that are to be listed now.
func (p *prefetcher) nextDirs(parent dirNode, name string) []names.Dir {
	p.walks.Lock()
	defer p.walks.Unlock()
	i := slices.IndexFunc(p.walks.recent, func(w *walkedDir) bool { return w.node == parent.id })
	if i < 0 {
		p.walks.recent = slices.Insert(p.walks.recent[:min(len(p.walks.recent), walksMost-1)], 0, &walkedDir{node: parent.id, first: name})
		return nil
	}
	w := p.walks.recent[i]
	p.walks.recent = slices.Insert(slices.Delete(p.walks.recent, i, i+1), 0, w)
	if w.dirs == nil {
		w.dirs = parent.subdirs()
		w.listed(w.first)
	}
	return slices.Clone(w.listed(name))
}

func (w *walkedDir) listed(name string) (next []names.Dir) {
	at, found := slices.BinarySearchFunc(w.dirs, name, func(d names.Dir, name string) int { return strings.Compare(path.Base(d.Path), name) })
	if !found {
		return nil
	}
	first, end := w.walk.Listed(at, len(w.dirs))
	return w.dirs[first:end]
}

// subdirs returns those that the table has of directory n. It leaves out mount points: another source is another tree.
func (n dirNode) subdirs() []names.Dir {
	var cursor ufs.Cursor
	dirs, parent := []names.Dir{}, n.asDir()
	for {
		page, _ := n.m.names.Read(parent, &cursor, tablePage)
		if len(page.Records) == 0 {
			return dirs
		}
		for _, r := range page.Records {
			if r.State == names.Present && r.Info.Dir && !r.Info.MountPoint {
				dirs = append(dirs, names.Dir{Path: r.Info.Path, Number: inoOf(r.Info)})
			}
		}
	}
}

func (p *prefetcher) listAhead(m *view, dir names.Dir) {
	ctx, cancel := context.WithTimeout(m.serving, prefetchTimeout)
	defer cancel()
	m.listUpTo(wire.AskNamesOnly(ctx), dir, names.Listed, listAheadEntries)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.listing--
}
