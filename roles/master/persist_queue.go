package master

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"goosefs/metastore"
)

const (
	persistPerWorker = 32      // small files that one worker brings into the under file system at once
	persistLarge     = 8       // a large file counts as so many
	persistSmall     = 1 << 20 // bytes of a small file, at most
)

// run works for as long as this master leads. It goes through the queue in the order of ids, as far as workers have room, and goes on
// from there when a file is done: so a file costs the same however many wait.
func (p *persister) run(t *term) {
	p.mu.Lock()
	clear(p.mu.jobs)
	clear(p.mu.running)
	clear(p.mu.waits)
	p.mu.Unlock()
	tick := time.NewTicker(p.options.PersistEvery)
	defer tick.Stop()
	var rest []int64
	for {
		r := p.newRound()
		r.assign(p.awaited())
		if rest = r.assign(rest); len(rest) == 0 {
			if all, err := p.store.Unfinished(t.ctx); err == nil {
				p.keepOnly(all)
				rest = r.assign(all)
			}
		}
		for worker, files := range r.orders {
			p.dispatch(t, worker, files)
		}
		select {
		case <-p.waking:
		case <-tick.C:
			rest = nil // files that were passed over may be due now
			p.forgetWaits()
		case <-t.ctx.Done():
			return
		}
	}
}

// awaited are the files that callers wait for: they go first.
func (p *persister) awaited() []int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.mu.awaited))
}

// keepOnly forgets the tries of all but some files, which are in order.
func (p *persister) keepOnly(files []int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.mu.jobs, func(id int64, _ *persistJob) bool {
		_, found := slices.BinarySearch(files, id)
		return !found
	})
}

func (p *persister) forgetWaits() {
	now := p.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.mu.waits, func(_ int64, until *time.Time) bool { return until.Before(now) })
}

// persistRound gives files to the workers that have room at one moment.
type persistRound struct {
	*persister
	at     time.Time
	live   map[int64]bool    // by worker
	busy   map[int64]int     // by worker, and byMaster
	orders map[int64][]int64 // files, likewise
}

// newRound counts what workers are at. Tries of those that are gone or silent are over.
func (p *persister) newRound() *persistRound {
	r := &persistRound{persister: p, at: p.now(), live: p.registry.Live(), busy: make(map[int64]int), orders: make(map[int64][]int64)}
	active := p.registry.FilesBeingWritten()
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, try := range p.mu.running {
		if active[id] {
			try.lastActive = r.at
		}
		if try.worker != byMaster && (!r.live[try.worker] || r.at.Sub(try.lastActive) > persistTimeout) {
			delete(p.mu.running, id)
			continue
		}
		r.busy[try.worker] += try.weight
	}
	return r
}

// assign gives out those of files that are due. It returns the files from the first one on for which no worker has room.
func (r *persistRound) assign(files []int64) (rest []int64) {
	for i, id := range files {
		if !r.due(id) {
			continue
		}
		n, at, err := r.store.Get(id)
		if err != nil || !queued(n) {
			continue
		}
		if _, _, blocked := blockedBy(r.store.Mounts(), true, at); blocked {
			continue // something is being removed there: what workers staged would go, too
		}
		try := &persistTry{worker: byMaster, weight: 1, lastActive: r.at}
		if n.Length > 0 {
			try.worker = choosePersister(r.registry.CachedBytes(id), r.live, r.busy)
		}
		if n.Length > persistSmall {
			try.weight = persistLarge
		}
		switch {
		case try.worker == 0 && len(r.live) == 0:
			continue // empty files need no worker
		case try.worker == 0 || r.busy[try.worker] >= persistPerWorker:
			return files[i:]
		}
		r.busy[try.worker] += try.weight
		r.orders[try.worker] = append(r.orders[try.worker], id)
		r.mu.Lock()
		r.mu.running[id] = try
		r.mu.Unlock()
	}
	return nil
}

// due says whether the next try of a file may begin.
func (r *persistRound) due(file int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.mu.waits[file]
	if j := r.mu.jobs[file]; j != nil {
		next = &j.next
	}
	return r.mu.running[file] == nil && (next == nil || !r.at.Before(*next))
}

func queued(n metastore.Inode) bool { return n.Completed && n.Persistence == metastore.ToBePersisted }

// choosePersister chooses, of the workers that have room for one more file, the one that holds most bytes of it; any, if
// none does. 0 is nobody.
func choosePersister(held map[int64]int64, live map[int64]bool, busy map[int64]int) int64 {
	var able []int64
	for id := range live {
		if busy[id] < persistPerWorker {
			able = append(able, id)
		}
	}
	slices.SortFunc(able, func(a, b int64) int {
		return cmp.Or(cmp.Compare(held[b], held[a]), cmp.Compare(busy[a], busy[b]), cmp.Compare(a, b))
	})
	if len(able) == 0 {
		return 0
	}
	return able[0]
}
