package blockcache

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"goosefs/test/wait"
)

// full is a cache on paper whose room is taken by blocks 0 to 899, each read three times.
func full() *paper {
	p := newPaper(ADAPTIVE, paperBlocks*mib)
	for range 3 {
		p.run(numbers(0, 900))
	}
	return p
}

func (p *paper) round() {
	for _, v := range p.cache.tiers[0].victims(nil) {
		p.evict(v)
	}
}

// The watermarks hold for data that is read once. What epochs read again stays just below the high one.
func TestAdaptiveWatermarks(t *testing.T) {
	p := newPaper(ADAPTIVE, paperBlocks*mib)
	p.run(numbers(0, paperHigh+1))
	if n := len(p.blocks); n > 702 {
		t.Errorf("%d blocks are left after a scan has passed the high watermark", n)
	}
	r := rand.New(rand.NewPCG(1, 2))
	p.run(epochs(r, 0, 2_000, 2))
	if hits := p.run(epochs(r, 0, 2_000, 1)); hits < 0.44 || len(p.blocks) > paperHigh {
		t.Errorf("%.3f hits in the third epoch, and %d blocks", hits, len(p.blocks))
	}
}

// Blocks that others have pinned take room from the part of a dataset that is kept, and do not turn it over.
func TestEpochsBesidePinnedBlocks(t *testing.T) {
	p := newPaper(ADAPTIVE, paperBlocks*mib)
	p.run(numbers(10_000, 600))
	for _, b := range p.blocks {
		b.body.pinned.Store(true)
	}
	for range 3 {
		p.run(numbers(0, 1_000))
	}
	if hits := p.run(numbers(0, 1_000)); hits < 0.27 {
		t.Errorf("%.3f hits with room for 0.35", hits)
	}
}

func TestExpiredBlocksGiveWayToAScan(t *testing.T) {
	p := full()
	p.run(numbers(10_000, 2_000))
	if kept := p.kept(numbers(0, 900)); kept < 0.7 {
		t.Errorf("a scan has left %.3f", kept)
	}
	p.cache.dirs[0].age(0, p.cache.past.now())
	p.run(numbers(20_000, 2_000))
	if kept := p.kept(numbers(0, 900)); kept > 0 {
		t.Errorf("a day later a scan has left %.3f", kept)
	}
}

func TestAges(t *testing.T) {
	const day = uint64(expireAfter / roundInterval)
	var a ages
	for round := uint64(1); round < 2*day; round++ {
		idle, expired := a.next(round, round)
		if want := round - min(round, busyRounds); idle != want {
			t.Fatalf("round %d: idle up to %d, want %d", round, idle, want)
		}
		if age := round - expired; expired > 0 && age < day || age > day+uint64(time.Hour/roundInterval) {
			t.Fatalf("round %d: expired before %d", round, expired)
		}
	}
}

// A block that was fetched ahead waits for its reader, and costs no kept block its place. It does not wait for ever.
func TestUnreadBlocksWait(t *testing.T) {
	p := full()
	d := p.cache.dirs[0]
	d.adaptive.fraction = leastFraction
	p.run(numbers(10_000, 100))
	kept := p.kept(numbers(0, 900))
	for id := range int64(75) {
		p.fetch(20_000 + id)
	}
	if p.kept(numbers(20_000, 75)) != 1 || p.kept(numbers(0, 900)) != kept {
		t.Errorf("left are %.3f of the unread blocks, and %.3f of the kept ones", p.kept(numbers(20_000, 75)), p.kept(numbers(0, 900)))
	}
	d.age(p.cache.touches.Load(), 0)
	p.round()
	if len(p.blocks) > paperHigh || p.kept(numbers(0, 900)) != kept {
		t.Errorf("at rest there are %d blocks, with %.3f of the kept ones", len(p.blocks), p.kept(numbers(0, 900)))
	}
}

func TestHistoryForgetsTheOldest(t *testing.T) {
	h := &history{dirs: 1}
	const n = 20_000
	for i := range uint64(n) {
		h.add(mix(i), standing{last: h.advance(mib), distance: 1000, proven: i%2 == 0}, 10, 0)
	}
	h.add(mix(n), standing{last: h.now()}, 100*leastBuckets, 0) // the table grows
	for i := uint64(n - 1_000); i < n; i++ {
		s, known := h.take(mix(i))
		if !known || s != (standing{distance: (n - 1 - i) * mib, earlier: 1023, proven: i%2 == 0}) || h.has(mix(i)) {
			t.Fatalf("block %d: %+v, known %t", i, s, known)
		}
	}
	old := 0
	for i := range uint64(1_000) {
		if h.has(mix(i)) {
			old++
		}
	}
	if old > 10 {
		t.Errorf("%d of the 1000 oldest blocks are remembered", old)
	}
}

// However a file is read, the first time is one use and the second time another.
func TestWhatIsAUse(t *testing.T) {
	inSteps := func(t *testing.T, f *File) {
		for off := int64(0); off < f.entry.info.Length; off += 4 * kib {
			check(t, f, off, 4*kib)
		}
	}
	for name, read := range map[string]func(*testing.T, *File){
		"in steps":           inSteps,
		"after a look at it": func(t *testing.T, f *File) { check(t, f, 0, ChunkSize); inSteps(t, f) },
		"from the kernel":    func(_ *testing.T, f *File) { f.cache.Used(1) },
		"in the pack":        func(_ *testing.T, f *File) { f.Packed() },
		"through a descriptor": func(t *testing.T, f *File) {
			if err := f.cache.CheckShared(1); err != nil {
				t.Fatal(err)
			}
			file, err := f.cache.OpenShared(1)
			if err != nil {
				t.Fatal(err)
			}
			file.Close()
		},
		"through a range": func(t *testing.T, f *File) {
			_, file, _, err := openRange(f, 0, mib, 0)
			if err != nil {
				t.Fatal(err)
			}
			file.Close()
		},
	} {
		for _, served := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				o := one(t.TempDir(), 16*mib)
				o.Pack = true
				c := mustOpen(t, o)
				f := mustAcquire(t, c, FileInfo{ID: 1, Length: 512 * kib, BlockSize: mib})
				put(t, f, 0, 512*kib)
				if name == "in the pack" || name == "reported from the pack" {
					needHost(t, f.entry.body().packed != nil, "a file system with holes")
				}
				if served {
					c.Served(1, 0, 512*kib)
				} else {
					read(t, f)
				}
				if n := keptBlocks(c); n != 0 {
					t.Fatal("the first read is a second use")
				}
				read(t, f)
				if n := keptBlocks(c); n != 1 {
					t.Fatal("the second read is no second use")
				}
			})
		}
	}
}

func keptBlocks(c *Cache) int {
	d := c.dirs[0]
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.adaptive.parts[0].kept.blocks
}

// hotCache is on a disk, and has 12 of its 16 MiB taken by files 1 to 12, each read twice.
func hotCache(t *testing.T) *Cache {
	c := mustOpen(t, one(t.TempDir(), 16*mib))
	for id := int64(1); id <= 12; id++ {
		f := mustAcquire(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib})
		put(t, f, 0, mib)
		check(t, f, 0, mib)
		check(t, f, 0, mib)
	}
	return c
}

// What somebody asks for takes the place of older blocks, however often they were used, and not of itself.
func TestWantedBlocksStay(t *testing.T) {
	c := hotCache(t)
	mustAcquire(t, c, FileInfo{ID: 1, Length: mib, BlockSize: mib}).Want(0, mib)
	f := mustAcquire(t, c, FileInfo{ID: 20, Length: 8 * mib, BlockSize: mib})
	f.Want(0, 8*mib)
	put(t, f, 0, 8*mib)
	f.Release()
	c.dirs[0].age(c.touches.Load(), 0)
	c.evictor.round(t.Context())
	if c.CachedBytes(20) != 8*mib || c.CachedBytes(1) != mib || c.CachedBytes(2) != 0 || f.entry.wanted.Load() != 0 {
		t.Errorf("cached are %d bytes of the new file, %d of the wanted old one, %d of the next", c.CachedBytes(20), c.CachedBytes(1), c.CachedBytes(2))
	}
	audit(t, c)
}

// A large file that passes through is not shared, because none of it could be evicted then. Its evicted blocks are known.
func TestAPassingFileIsNotShared(t *testing.T) {
	c := hotCache(t)
	f := mustAcquire(t, c, FileInfo{ID: 20, Length: 7 * mib, BlockSize: mib})
	for off := int64(0); off < 6*mib; off += mib {
		put(t, f, off, mib)
		if _, _, _, err := openRange(f, off, mib, 0); err != ErrTooMany {
			t.Fatalf("at %d: %v", off, err)
		}
		check(t, f, off, mib)
	}
	wait.Until(t, "the first block is evicted", func() bool { c.evictor.round(t.Context()); return f.Evicted(0) })
	if f.Evicted(6*mib) || c.CachedBytes(12) != mib {
		t.Error("a block that was never cached counts as evicted, or the hottest file is gone")
	}
}

// A reader that is always 100 blocks behind its readahead does not keep the directory above the high watermark.
func TestSteadyReadsStayBelowHigh(t *testing.T) {
	const ahead, perRound, high = 100, 50, 800
	p := newPaper(ADAPTIVE, paperBlocks*mib)
	d := p.cache.dirs[0]
	d.tier.high = 0.8
	var ages ages
	above, fetched, requests := 0, 0, slices.Repeat(numbers(0, 2_000), 5)
	for i, id := range requests[ahead:] {
		if p.blocks[id] == nil {
			p.fetch(id)
			fetched++
		}
		p.read(requests[i])
		if i%perRound != 0 {
			continue
		}
		d.age(ages.next(p.cache.touches.Load(), 0))
		p.round()
		if above++; len(p.blocks) <= high {
			above = 0
		}
		if above > busyRounds {
			t.Fatalf("request %d: %d blocks, above the watermark for %d rounds", i, len(p.blocks), above)
		}
	}
	if most := len(requests) - 3*600; fetched > most {
		t.Errorf("%d blocks were fetched, want at most %d", fetched, most)
	}
}

func TestUnreadCheckpointsGoBeforeADataset(t *testing.T) {
	for _, n := range []int64{500, 750, 880} {
		p, r := newPaper(ADAPTIVE, paperBlocks*mib), rand.New(rand.NewPCG(1, 2))
		p.run(epochs(r, 0, n, 2))
		for epoch := range int64(4) {
			for _, id := range numbers(10_000*(1+epoch), 400) {
				p.write(id)
			}
			if hits := p.run(shuffled(r, 0, n)); hits < 1 {
				t.Errorf("%d blocks, epoch %d: %.3f hits", n, epoch, hits)
			}
		}
	}
}

func TestANewDatasetThatFitsIsFetchedTwiceAtMost(t *testing.T) {
	for _, old := range []int64{900, 2_000, 5_000} {
		for _, n := range []int64{100, 600, 880} {
			for _, shuffle := range []bool{false, true} {
				p, r := newPaper(ADAPTIVE, paperBlocks*mib), rand.New(rand.NewPCG(1, 2))
				p.run(epochs(r, 0, old, 4))
				requests := slices.Repeat(numbers(10_000, n), 6)
				if shuffle {
					requests = epochs(r, 10_000, n, 6)
				}
				if times := 6 * (1 - p.run(requests)); times > 2.001 {
					t.Errorf("%d blocks after %d, shuffled %t: fetched %.2f times", n, old, shuffle, times)
				}
			}
		}
	}
}
