package blockcache

import (
	"context"
	"slices"
	"time"
)

// Under the adaptive policy, completely cached files move between tiers in the background: up when they are used much more
// often than what a faster tier holds, and down instead of out while a slower tier has room.

const (
	moveRate   = 64 << 20 // bytes a second, in each direction
	muchColder = 2        // a block makes way if its age is so many times the span of another file's last three uses
)

// promoteAll is the goroutine that moves hot files up. It waits a round, because a file that is just being read cannot move.
func (c *Cache) promoteAll(ctx context.Context) {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	pace := func(bytes int64) bool {
		return received(ctx, time.After(time.Duration(bytes)*time.Second/moveRate))
	}
	for received(ctx, tick.C) {
		for range len(c.hot.next) {
			id := <-c.hot.next
			c.hot.remove(id)
			c.promote(id, pace)
		}
	}
}

// promote moves a file to the fastest tier that has room for it, or much colder files. It calls pace for the bytes that it
// copies, and gives up when that is false.
func (c *Cache) promote(id int64, pace func(bytes int64) bool) {
	e := c.hold(id)
	defer c.release(e)
	if e == nil {
		return
	}
	b := e.body()
	if b == nil {
		return
	}
	c.shared.pollBody(b) // a change is found again when the evictor looks
	span, hot := b.span()
	if !hot || !b.movable() {
		return
	}
	for i, t := range c.tiers[:max(0, slices.Index(c.tiers, b.dir.tier))] {
		for _, d := range t.dirs {
			s := d.state()
			need := s.used + whole(e.info) + s.limit/passingPart - int64(t.high*float64(s.limit))
			victims, ok := planPromotion(d.cold(need), need, muchColder*span)
			if !ok || s.limit == 0 {
				continue
			}
			for _, v := range victims {
				c.withBlock(v, func(v candidate) int64 { return c.makeWay(v, c.tiers[i+1:], pace) })
			}
			_ = c.move(b, d, pace) // or it stays where it is
			return
		}
	}
}

// span is the longest time that the last three uses of a block of the file have taken. hot is false if one has had fewer.
func (b *body) span() (span uint64, hot bool) {
	blocks := b.entry.blocksIn(0, b.entry.info.Length)
	b.dir.mu.Lock()
	defer b.dir.mu.Unlock()
	for _, k := range blocks {
		if k.body != b || k.standing.earlier == 0 {
			return 0, false
		}
		span = max(span, k.standing.distance+k.standing.earlier)
	}
	return span, true
}

// makeWay moves the file of a block to one of the slower tiers, or else evicts the block.
func (c *Cache) makeWay(v candidate, slower []*tier, pace func(bytes int64) bool) (freed int64) {
	b := v.block.body
	if to := chooseDir(slower, b.entry.info, false); to != nil && c.move(b, to, pace) == nil {
		return v.bytes
	}
	b.dir.evicting.Lock()
	defer b.dir.evicting.Unlock()
	return c.evict(v)
}

// demote moves the file of a block that is to be evicted to a slower tier that has room, and returns how many bytes that has
// freed. The evictor cannot wait, so it moves only what is left of the budget of this second.
func (c *Cache) demote(v candidate) (freed int64) {
	b := v.block.body
	slower, need := c.tiers[slices.Index(c.tiers, b.dir.tier)+1:], whole(b.entry.info)
	if len(slower) == 0 || need > c.demotions.Load() {
		return 0
	}
	t, d, ok := planRoomy(statesOf(slower), need+pageSize)
	if !ok || c.move(b, slower[t].dirs[d], func(int64) bool { return true }) != nil {
		return 0
	}
	c.demotions.Add(-max(need, scrubLeast))
	return need
}
