package blockcache

import (
	"slices"
	"sync"
)

// placements are the files that were given a directory lately, and are still being put. Files that arrive side by side would
// otherwise all find the same room free.
type placements struct {
	mu   sync.Mutex
	dirs map[*entry]*dir
}

// place chooses the directory for a file that is about to be put, or nil. The caller holds no lock.
func (c *Cache) place(e *entry, near bool) *dir {
	if len(c.tiers) == 1 && len(c.tiers[0].dirs) == 1 {
		return chooseDir(c.tiers, e.info, near)
	}
	p := &c.placed
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.dirs, e)
	states := statesOf(c.tiers)
	for other, d := range p.dirs {
		rest := other.remainingBytes()
		if rest <= 0 {
			delete(p.dirs, other)
			continue
		}
		states[slices.Index(c.tiers, d.tier)].dirs[slices.Index(d.tier.dirs, d)].promised += rest
	}
	d := chooseAmong(c.tiers, states, e.info, near)
	if p.dirs == nil {
		p.dirs = make(map[*entry]*dir)
	}
	if d != nil {
		d.takeTurn(whole(e.info))
	}
	if d != nil && !near {
		p.dirs[e] = d
	}
	return d
}

// takeTurn counts a new file of a directory. As in start-time fair queueing, the directories of a tier that have room get equal
// numbers of bytes, so that all disks work. One that had no room does not catch up.
func (d *dir) takeTurn(bytes int64) {
	bytes = min(bytes, d.quota.Load())
	start := d.turn.Add(bytes) - bytes
	for _, other := range d.tier.dirs {
		if turn := other.turn.Load(); turn < start {
			other.turn.CompareAndSwap(turn, start)
		}
	}
}

// remainingBytes is how many bytes a file may still grow by: none once nobody has a handle on it.
func (e *entry) remainingBytes() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.mu.handles == 0:
		return 0
	case e.mu.body == nil:
		return whole(e.info)
	}
	return e.info.Length - e.mu.body.charge
}

// chooseDir returns the directory that planDir chooses. Near copies only go where there is room.
func chooseDir(tiers []*tier, info FileInfo, near bool) *dir {
	return chooseAmong(tiers, statesOf(tiers), info, near)
}

func chooseAmong(tiers []*tier, states []tierState, info FileInfo, near bool) *dir {
	choose := planDir
	if near {
		choose = planRoomy
	}
	t, d, ok := choose(states, whole(info)+pageSize)
	if !ok {
		return nil
	}
	return tiers[t].dirs[d]
}

// TierOf is the place in [Options].Tiers of the tier that has a file. It is 0 for a file in the spool, or one that is not cached.
func (c *Cache) TierOf(id int64) (tier int) {
	if len(c.tiers) > 1 {
		c.table.withBody(id, func(b *body) { tier = c.table.tierIndex(b.dir) })
	}
	return tier
}

func (ft *fileTable) tierIndex(d *dir) int { return max(0, slices.Index(ft.tiers, d.tier)) }

// What follows decides and touches nothing: which blocks are evicted, and where a new file
// is put. evict.go and allocate.go carry it out.

// tierState is what a decision needs to know of a tier.
type tierState struct {
	high, low float64
	dirs      []dirState
}

// dirState is what a decision needs to know of a directory. limit is the quota
// or, if less, what the disk has room for; 0 if the directory failed. owed are
// bytes within used that will come back by themselves (unlinked, still held).
type dirState struct {
	limit, used, owed int64
	near              int64       // bytes of near copies within used
	promised          int64       // bytes that files which are being put will add to used
	steady            bool        // busy blocks keep coming, see [pressure]
	draining          bool        // it is on its way from the high watermark to the low one
	turn              int64       // the directory with the lowest gets the next file
	coldest           heat        // of its coldest block; zero if it has none
	cold              []candidate // coldest first, at least as many as are needed
}

// candidate is a block that may go.
type candidate struct {
	file, index int64
	bytes       int64
	heat        heat
	age         uint64 // by the clock of the adaptive policy
	inUse       bool   // it cannot be evicted now
	busy        bool   // it is being read, and can go in a moment
	awaited     bool   // busy, too: see [File.Await]
	spared      bool   // it is expected to be read again
	block       *block // for the executor; nil for a packed file, see [fileTable.withBlock]
	dir         *dir
}

// excess is how much must go: nothing up to high, above it all down to low.
func excess(used, limit int64, high, low float64) int64 {
	if float64(used) <= high*float64(limit) {
		return 0
	}
	return used - int64(low*float64(limit))
}

// needs is how much a tier as a whole, and each of its directories, must free.
func (t tierState) needs() (tier int64, dirs []int64) {
	var limit, used int64
	for _, d := range t.dirs {
		limit += d.limit
		if d.limit > 0 {
			used += d.used - d.owed
		}
		high := t.high
		if d.draining {
			high = t.low
		}
		dirs = append(dirs, excess(d.used-d.owed, d.limit, high, t.low))
	}
	return excess(used, limit, t.high, t.low), dirs
}

// aboveHigh is by how much each directory exceeds the high watermark.
func (t tierState) aboveHigh() (dirs []int64) {
	for _, d := range t.dirs {
		dirs = append(dirs, d.used-d.owed-int64(t.high*float64(d.limit)))
	}
	return dirs
}

// withoutNear is the tier as if it had no near copies.
func (t tierState) withoutNear() tierState {
	t.dirs = slices.Clone(t.dirs)
	for i := range t.dirs {
		t.dirs[i].used -= t.dirs[i].near
	}
	return t
}

// plan chooses the victims that bring every tier and every directory that is
// above high down to low: the coldest first, none that is in use or busy. Spared blocks go only as far as their
// directory would stay above high, and in the place of busy ones only under steady reads.
func plan(tiers []tierState) []candidate {
	var victims []candidate
	for _, t := range tiers {
		type choice struct {
			candidate
			dir int
		}
		var all []choice
		for i, d := range t.dirs {
			for _, c := range d.cold {
				all = append(all, choice{c, i})
			}
		}
		slices.SortStableFunc(all, func(a, b choice) int { return a.heat.compare(b.heat) })
		tier, dirs := t.needs()
		above := t.aboveHigh()
		own := slices.IndexFunc(all, func(c choice) bool { return c.heat.class != nearClass })
		for i, c := range all {
			if i == own { // near copies cost no other block its place
				tier, dirs = t.withoutNear().needs()
				above = t.withoutNear().aboveHigh()
			}
			if c.busy && !t.dirs[c.dir].steady {
				above[c.dir] -= c.bytes
			}
			if c.inUse || c.busy || tier <= 0 && dirs[c.dir] <= 0 || c.spared && above[c.dir] <= 0 {
				continue
			}
			above[c.dir] -= c.bytes
			tier -= c.bytes
			dirs[c.dir] -= c.bytes
			victims = append(victims, c.candidate)
		}
	}
	return victims
}

// planRoom chooses the victims that make room for need more bytes in one
// directory, or none if that cannot be. Busy blocks go late, and awaited ones last.
func planRoom(d dirState, need int64) []candidate {
	need -= d.limit - d.used
	var victims []candidate
	for _, turn := range []candidate{{}, {busy: true}, {busy: true, awaited: true}} {
		for _, c := range d.cold {
			if need > 0 && !c.inUse && c.busy == turn.busy && c.awaited == turn.awaited {
				need -= c.bytes
				victims = append(victims, c)
			}
		}
	}
	if need > 0 {
		return nil
	}
	return victims
}

// planPromotion chooses the blocks that make way for need bytes of a hot file: near copies, and those of at least an age. It is
// false if there are not enough.
func planPromotion(cold []candidate, need int64, age uint64) (victims []candidate, ok bool) {
	for _, c := range cold {
		if need > 0 && !c.inUse && !c.busy && (c.age >= age || c.heat.class == nearClass) {
			need -= c.bytes
			victims = append(victims, c)
		}
	}
	return victims, need <= 0
}

// planDir chooses the directory for a file that will take need bytes when it is
// cached whole:
//
//  1. in the first tier where it stays below high, the directory whose turn it is, and of several the one with most room;
//  2. if there is none: where the coldest block of all is, among those that
//     could hold the file, so that all tiers together evict as one;
//  3. if there is none: the largest, through which the file streams.
func planDir(tiers []tierState, need int64) (tier, dir int, ok bool) {
	if tier, dir, ok = planRoomy(tiers, need); ok {
		return tier, dir, true
	}
	var coldest heat
	for i, t := range tiers {
		for j, d := range t.dirs {
			if d.limit > 0 && float64(need) <= t.high*float64(d.limit) && (!ok || d.coldest.compare(coldest) < 0) {
				tier, dir, ok, coldest = i, j, true, d.coldest
			}
		}
	}
	if ok {
		return tier, dir, true
	}
	var limit int64
	for i, t := range tiers {
		for j, d := range t.dirs {
			if d.limit > limit {
				tier, dir, ok, limit = i, j, true, d.limit
			}
		}
	}
	return tier, dir, ok
}

// planRoomy is the first step of planDir. Near copies take no room: they give way.
func planRoomy(tiers []tierState, need int64) (tier, dir int, ok bool) {
	for i, t := range tiers {
		var room, turn int64
		for j, d := range t.withoutNear().dirs {
			d.used += d.promised
			free, fits := d.limit-d.used, d.limit > 0 && float64(d.used+need) <= t.high*float64(d.limit)
			if fits && (!ok || d.turn < turn || d.turn == turn && free > room) {
				tier, dir, ok, room, turn = i, j, true, free, d.turn
			}
		}
		if ok {
			return tier, dir, true
		}
	}
	return 0, 0, false
}
