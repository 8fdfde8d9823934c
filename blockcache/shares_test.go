package blockcache

import (
	"math/rand/v2"
	"slices"
	"testing"

	"goosefs/test/wait"
)

// withShare is a cache on paper in which the blocks below 10,000 are in one share.
func withShare(terms Share) *paper {
	p := newPaper(ADAPTIVE, paperBlocks*mib)
	p.cache.SetShares([]Share{terms})
	p.shareOf = func(id int64) *share {
		if id < 10_000 {
			return p.cache.shares.table[0].share
		}
		return nil
	}
	return p
}

func TestGuaranteeAndPriority(t *testing.T) {
	for _, c := range []struct {
		terms       Share
		least, most float64 // of 600 blocks
	}{
		{Share{Max: 1}, 0, 0},
		{Share{Min: 0.3, Max: 1}, 0.5, 0.51},
		{Share{Max: 1, Priority: 1}, 1, 1},
	} {
		p, r := withShare(c.terms), rand.New(rand.NewPCG(1, 2))
		p.run(epochs(r, 10_000, 900, 3))
		p.run(numbers(0, 600)) // once, into a cache that is full of hot blocks
		p.run(numbers(20_000, 3_000))
		p.run(epochs(r, 30_000, 1_500, 4))
		p.cache.dirs[0].age(p.cache.touches.Load(), 0)
		p.round()
		if kept := p.kept(numbers(0, 600)); kept < c.least || kept > c.most || len(p.blocks) > paperHigh {
			t.Errorf("%+v: %.3f is left, among %d blocks", c.terms, kept, len(p.blocks))
		}
	}
}

// A share keeps a fixed part of a dataset within its maximum, and takes nothing from others.
func TestEpochsWithinAShare(t *testing.T) {
	p, r := withShare(Share{Max: 0.2}), rand.New(rand.NewPCG(1, 2))
	p.run(numbers(10_000, 600))
	var hits float64
	for range 4 {
		hits = 0
		for some := range slices.Chunk(shuffled(r, 0, 800), 20) {
			hits += p.run(some) / 40
			for _, v := range p.cache.dirs[0].overdrawn() {
				p.evict(v)
			}
		}
	}
	u := p.cache.Shares()[0]
	if hits < 0.22 || hits > 0.27 || u.Used != 200*mib || len(p.blocks) > 820 || p.kept(numbers(10_000, 600)) < 1 {
		t.Errorf("%.3f hits, %d blocks, %+v", hits, len(p.blocks), u)
	}
}

func TestSharesOnDisk(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 32*mib))
	settle := func(what string, id, want int64) {
		t.Helper()
		wait.Until(t, what, func() bool {
			c.dirs[0].age(c.touches.Load(), 0)
			c.evictor.round(t.Context())
			return c.CachedBytes(id) == want
		})
	}
	readThrough(t, c, FileInfo{ID: 1, Length: 6 * mib, BlockSize: mib}, 1)
	c.SetShares([]Share{{Name: "a", Max: 0.125, Largest: 6 * mib}})
	if ids := c.Unassigned(false); !slices.Equal(ids, []int64{1}) {
		t.Errorf("unassigned are %v", ids)
	}
	c.Assign(1, "a")
	settle("a file that joins a share is cut to its maximum", 1, 4*mib)

	large := mustAcquire(t, c, FileInfo{ID: 2, Length: 7 * mib, BlockSize: mib})
	c.Assign(2, "a")
	put(t, large, 0, 7*mib)
	settle("a file that is larger than its share has passed through", 2, 0)
	check(t, mustAcquire(t, c, FileInfo{ID: 1, Length: 6 * mib, BlockSize: mib}), 2*mib, 4*mib)
	if u := c.Shares()[0]; u.Used != 4*mib || u.Fetched != 7*mib || u.Read != 4*mib || !u.Enforced || len(c.Unassigned(false)) > 0 {
		t.Errorf("%+v", u)
	}

	c.SetShares([]Share{{Name: "a", Max: 0.0625}})
	settle("a lower maximum holds", 1, 2*mib)
	c.SetShares(nil)
	readThrough(t, c, FileInfo{ID: 1, Length: 6 * mib, BlockSize: mib}, 1)
	settle("without the share all of the file stays", 1, 6*mib)
	audit(t, c)
}

func TestOtherPoliciesKnowNoShares(t *testing.T) {
	o := one(t.TempDir(), 32*mib)
	o.Policy = LRU
	c := mustOpen(t, o)
	c.SetShares([]Share{{Name: "a"}})
	readThrough(t, c, FileInfo{ID: 1, Length: mib, BlockSize: mib}, 1)
	c.Assign(1, "a")
	if c.evictor.round(t.Context()); c.CachedBytes(1) != mib || c.Shares()[0].Enforced {
		t.Errorf("%+v", c.Shares())
	}
}
