package blockcache

import (
	"cmp"
	"path/filepath"
	"slices"
	"sync/atomic"
)

// Share is what a group of files gets of each directory. Only the adaptive policy enforces it. A file is in no share until
// [Cache.Assign] says so, and again after a restart.
type Share struct {
	Name     string
	Min, Max float64 // ratios of the directory: what other files cannot take from the group, and what it may take
	Priority int     // at least 0. The group takes room from files with a lower one, and loses none to them
	Largest  int64   // bytes; a longer file only passes through. 0: there is no such limit
}

// ShareUsage is what a share holds, and how it was used since it was first set.
type ShareUsage struct {
	Share
	Used     int64 // bytes
	Read     int64 // bytes that readers got
	Fetched  int64 // bytes that were offered to the cache, but for those of loads
	Enforced bool  // otherwise Used is not known
}

// share identifies a [Share], whatever its terms are now, and counts for it.
type share struct{ read, fetched atomic.Int64 }

// namedShare is an entry of the cache's table of shares.
type namedShare struct {
	*share
	terms Share
}

// SetShares replaces all shares. Files stay in those that keep their names.
func (c *Cache) SetShares(list []Share) {
	c.shares.Lock()
	defer c.shares.Unlock()
	table := make([]namedShare, len(list))
	for i, terms := range list {
		table[i] = namedShare{cmp.Or(c.shareLocked(terms.Name), &share{}), terms}
	}
	c.shares.table = table
	for _, d := range c.dirs {
		if d.adaptive != nil {
			d.mu.Lock()
			d.adaptive.setShares(table)
			d.mu.Unlock()
		}
	}
	c.evictor.wake()
}

func (c *Cache) shareLocked(name string) *share {
	for _, s := range c.shares.table {
		if s.terms.Name == name {
			return s.share
		}
	}
	return nil
}

// Assign puts a file into the share with a name, or into none if there is no such share. That holds while something of the file
// is cached, or somebody has a handle on it.
func (c *Cache) Assign(id int64, name string) {
	e := c.table.hold(id)
	defer c.table.release(e)
	if e == nil {
		return
	}
	c.shares.Lock()
	s := c.shareLocked(name)
	c.shares.Unlock()
	e.assigned.Store(true)
	if e.share.Swap(s) == s {
		return
	}
	for _, k := range e.blocksIn(0, e.info.Length) {
		d := k.body.dir
		d.mu.Lock()
		if d.adaptive != nil && k.queue() != nil && k.queue() != &d.mu.near {
			d.fitLocked(k)
			d.adaptive.reassign(k)
		}
		d.mu.Unlock()
	}
}

// Unassigned lists the files that can be evicted and that [Cache.Assign] was not called for. With all, it lists those too.
func (c *Cache) Unassigned(all bool) (ids []int64) {
	for _, d := range c.dirs {
		ids = slices.AppendSeq(ids, selectRows(d, func(r *row) (int64, bool) {
			if k := d.mu.rows.block(r); k != nil {
				assigned := &k.body.entry.assigned
				assigned.CompareAndSwap(true, !all)
				return r.file, !assigned.Load()
			}
			r.set(rowAssigned, r.is(rowAssigned) && !all)
			return r.file, !r.is(rowAssigned)
		}))
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Shares returns the use of each share.
func (c *Cache) Shares() (all []ShareUsage) {
	c.shares.Lock()
	defer c.shares.Unlock()
	for _, s := range c.shares.table {
		u := ShareUsage{Share: s.terms, Read: s.read.Load(), Fetched: s.fetched.Load()}
		for _, d := range c.dirs {
			if d.adaptive != nil {
				d.mu.Lock()
				u.Used, u.Enforced = u.Used+d.adaptive.parts.of(s.share).bytes(), true
				d.mu.Unlock()
			}
		}
		all = append(all, u)
	}
	return all
}

// countRead counts bytes that a reader got of a file.
func (e *entry) countRead(n int64) {
	if s := e.share.Load(); s != nil {
		s.read.Add(n)
	}
}

// countFetched counts bytes that are offered to the cache.
func (e *entry) countFetched(n int64) {
	if s := e.share.Load(); s != nil && e.wanted.Load() == 0 {
		s.fetched.Add(n)
	}
}

// evictOverdrawn evicts the blocks that exceed their shares, however much room is free.
func (ev *evictor) evictOverdrawn(d *dir) {
	for _, v := range d.overdrawn() {
		d.evicting.Lock()
		ev.evict(v)
		d.evicting.Unlock()
	}
}

// overdrawn lists those of such blocks that can go now.
func (d *dir) overdrawn() (list []candidate) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.adaptive == nil {
		return nil
	}
	for _, r := range classes(&d.adaptive.over) {
		if v := d.candidateLocked(r); !v.inUse && !v.busy {
			list = append(list, v)
		}
	}
	return list
}

// setShares replaces the parts. The blocks of a share that has ended are like those of any other file.
func (a *adaptive) setShares(table []namedShare) {
	old, plain := a.parts, a.parts[0]
	a.parts = parts{plain}
	for _, s := range table {
		p := old.of(s.share)
		if p == plain {
			p = newPart(s.share, s.terms)
		}
		p.terms = s.terms
		a.parts = append(a.parts, p)
	}
	slices.SortStableFunc(a.parts[1:], func(x, y *part) int { return cmp.Compare(x.terms.Priority, y.terms.Priority) })
	for _, p := range old {
		if slices.Contains(a.parts, p) {
			a.shrink(p)
			continue
		}
		for from, to := range map[*queue]*queue{&p.once: &plain.once, &p.kept: &plain.kept, &p.leaving: &plain.leaving} {
			for b := from.coldest; b != nil; b = from.coldest {
				a.rows.move(b, to)
			}
		}
	}
}

// reassign moves a block to the part of its file's share.
func (a *adaptive) reassign(b *block) {
	old, q := b.part(), b.queue()
	p := a.join(b)
	switch {
	case p == old:
		return
	case old != nil && q == &old.kept:
		p.kept.push(b)
	default:
		p.once.push(b)
	}
	a.admit(b)
}

// most is how many bytes a part may have.
func (a *adaptive) most(p *part) int64 {
	if p.terms.Max >= 1 {
		return maxLength
	}
	return int64(p.terms.Max * float64(a.limit))
}

// shrink has the oldest blocks of a part evicted that exceed its share.
func (a *adaptive) shrink(p *part) {
	for p.bytes() > a.most(p) {
		a.rows.move(cmp.Or(p.leaving.coldest, older(p.once.coldest, p.kept.coldest)), &a.over)
	}
}

// SetQuota changes how much a directory may hold while the cache is in use. If it holds more, nothing is added to it until
// the evictor, which starts at once, has removed the coldest blocks.
func (c *Cache) SetQuota(path string, quota int64) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if quota <= 0 {
		return refuse(path, "the quota must be above 0")
	}
	for _, d := range c.dirs {
		if d.path != path {
			continue
		}
		d.quota.Store(quota)
		c.evictor.wake()
		if err := d.measure(); !d.isFailed() {
			return err
		}
		return nil
	}
	return refuse(path, "it is not a directory of this cache")
}

// aboveQuota says whether a directory holds more than it may, because its quota was lowered.
func (ev *evictor) aboveQuota() bool {
	for _, d := range ev.dirs {
		if s := d.state(); s.used > s.limit && d != ev.spool {
			return true
		}
	}
	return false
}
