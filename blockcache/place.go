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
func (c *Cache) TierOf(id int64) int {
	if len(c.tiers) == 1 {
		return 0
	}
	e := c.hold(id)
	defer c.release(e)
	if e == nil {
		return 0
	}
	b := e.body()
	if b == nil {
		return 0
	}
	return c.tierIndex(b.dir)
}

func (c *Cache) tierIndex(d *dir) int { return max(0, slices.Index(c.tiers, d.tier)) }
