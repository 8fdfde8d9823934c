package fill

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/blockcache"
	"goosefs/ufs/link"
)

const mib = 1 << 20

// bench is a scheduler with a real cache and a source of zeros, in simulated time.
type bench struct {
	*Scheduler
	t     *testing.T
	dir   string // of the cache
	route Route
	delay time.Duration // of each request

	mu            sync.Mutex
	order         []int64 // the files of the requests
	running, most int
	bytes         int64
}

func simulate(t *testing.T, requests int, test func(*testing.T, *bench)) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		cache, err := blockcache.Open(blockcache.Options{Tiers: []blockcache.Tier{{Alias: "SSD", Dirs: []blockcache.Dir{{Path: dir, Quota: 64 * mib}}}}})
		if err != nil {
			t.Fatal(err)
		}
		b := &bench{t: t, dir: dir, delay: 100 * time.Millisecond}
		b.Scheduler = New(t.Context(), cache, Options{Range: 2 * mib, Requests: requests, Memory: 256 * mib, Patience: 10 * time.Second})
		defer cache.Close()
		defer b.Stop()
		test(t, b)
	})
}

func (b *bench) open(id, length int64) *File {
	x := &File{Info: blockcache.FileInfo{ID: id, Length: length, BlockSize: 4 * mib}, Opened: b.Clock(), Store: true}
	x.Cached, _ = b.cache.Acquire(x.Info)
	x.Origin = func(context.Context, int64) (Origin, error) { return Origin{Route: &b.route, Fetch: b.fetch}, nil }
	return x
}

func (b *bench) fetch(ctx context.Context, fl *Flight) error {
	_, n := fl.Rest()
	b.mu.Lock()
	b.running++
	b.order, b.most, b.bytes = append(b.order, fl.info.ID), max(b.most, b.running), b.bytes+n
	b.mu.Unlock()
	time.Sleep(b.delay)
	b.mu.Lock()
	b.running--
	b.mu.Unlock()
	return fl.Append(ctx, make([]byte, n))
}

func (b *bench) read(x *File, off, n int64) (hits int64) {
	for p, end := make([]byte, mib), off+n; off < end; {
		got, cached, err := b.Read(b.t.Context(), x, p[:min(mib, end-off)], off, end, func() error { return nil })
		if err != nil {
			b.t.Error(err)
			break
		}
		off, hits = off+int64(got), hits+cached
	}
	return hits
}

func (b *bench) speculate(x *File, whole bool) int64 {
	reached, _, err := b.Speculate(b.t.Context(), x, Hint{Ranges: []blockcache.Range{{Len: x.Info.Length}}, Whole: whole})
	if err != nil {
		b.t.Error(err)
	}
	return reached
}

func (b *bench) start(x *File) (done func()) {
	done, err := b.Start(b.t.Context(), x, 0, x.Info.Length)
	if err != nil {
		b.t.Fatal(err)
	}
	return done
}

func (b *bench) settle() {
	for synctest.Wait(); b.Flights() > 0; synctest.Wait() {
		time.Sleep(b.delay)
	}
}

func TestPriorities(t *testing.T) {
	simulate(t, 1, func(t *testing.T, b *bench) {
		for id, p := range []Priority{Load, Load, Prefetch, Readahead, Demand, Load} {
			go b.Ensure(t.Context(), b.open(int64(id+1), 1), 0, 1, p)
			synctest.Wait()
		}
		b.read(b.open(6, 1), 0, 1) // is promoted
		if b.settle(); !slices.Equal(b.order, []int64{1, 5, 6, 4, 3, 2}) {
			t.Errorf("the order was %v", b.order)
		}
	})
}

func TestSpeculationLeavesRoomForDemand(t *testing.T) {
	for connections, want := range map[int]int{0: 6, 4: 2, 2: 1} {
		simulate(t, 16, func(t *testing.T, b *bench) {
			if connections > 0 {
				b.route.Link = link.New(link.Options{Limits: link.Limits{Connections: connections}})
			}
			b.speculate(b.open(1, 16*mib), false)
			began := time.Now()
			if b.read(b.open(2, 1), 0, 1); time.Since(began) != b.delay {
				t.Errorf("the read took %v", time.Since(began))
			}
			b.Release(1)
			if b.settle(); b.most != want+1 {
				t.Errorf("%d requests at once, want %d", b.most, want+1)
			}
		})
	}
}

func TestSpeculationNeedsRoom(t *testing.T) {
	simulate(t, 1024, func(t *testing.T, b *bench) {
		first := b.open(1, 100*mib)
		if got := []int64{b.speculate(first, false), b.speculate(b.open(2, 100*mib), false), b.speculate(b.open(3, 10*mib), true)}; !slices.Equal(got, []int64{16 * mib, 8 * mib, 0}) {
			t.Errorf("granted %v", got)
		}
		if b.settle(); b.speculate(first, false) != 16*mib {
			t.Error("a repeated hint is answered otherwise")
		}
		if hits := b.read(first, 0, 16*mib); hits != 0 || b.read(first, 0, mib) != mib || b.bytes != 24*mib {
			t.Errorf("%d bytes of readahead count as hits; %d were fetched", hits, b.bytes)
		}
		if got := b.speculate(b.open(3, 10*mib), true); got != 10*mib {
			t.Errorf("granted %d after the room was used up", got)
		}
		if time.Sleep(reservationIdle + time.Second); b.unread.usage(0).total != 0 {
			t.Error("readers that have left keep their room")
		}
	})
}

func TestConcurrentHintsShareTheRoom(t *testing.T) {
	for _, whole := range []bool{false, true} {
		simulate(t, 1024, func(t *testing.T, b *bench) {
			var hints sync.WaitGroup
			for id := range int64(96) {
				x := b.open(id+1, 4*mib)
				origin := x.Origin
				x.Origin = func(ctx context.Context, off int64) (Origin, error) {
					time.Sleep(time.Millisecond) // all hints have begun before one is granted
					return origin(ctx, off)
				}
				hints.Go(func() { b.speculate(x, whole) })
			}
			hints.Wait()
			if b.settle(); b.bytes < b.cache.UnreadRoom() || b.bytes > 2*b.cache.UnreadRoom() {
				t.Errorf("whole %v: %d bytes were fetched ahead, with room for %d", whole, b.bytes, b.cache.UnreadRoom())
			}
		})
	}
}

func TestReadaheadOutlastsAScan(t *testing.T) {
	simulate(t, 1024, func(t *testing.T, b *bench) {
		slow, left := b.open(1, 8*mib), b.open(2, 4*mib)
		scan := func(from, to int64) {
			for id := from; id < to; id++ {
				b.read(b.open(id, 4*mib), 0, 4*mib)
				time.Sleep(time.Second)
			}
		}
		scan(10, 30)
		b.speculate(slow, false)
		b.speculate(left, false)
		b.settle()
		b.Release(2)
		if scan(30, 50); b.cache.CachedBytes(1) != 8*mib || b.cache.CachedBytes(2) != 0 {
			t.Errorf("%d bytes are left for a slow reader, and %d for one that has left", b.cache.CachedBytes(1), b.cache.CachedBytes(2))
		}
	})
}

func TestReleaseDropsWhatIsQueued(t *testing.T) {
	simulate(t, 1, func(t *testing.T, b *bench) {
		b.speculate(b.open(1, 16*mib), false)
		b.Release(1)
		if b.settle(); b.bytes != 2*mib || b.unread.usage(1).total != 0 {
			t.Errorf("%d bytes were fetched", b.bytes)
		}
	})
}

// A flight that has started is canceled soon after the last one who wanted it has left, even if its source is silent.
func TestUnwantedFlightsAreCanceled(t *testing.T) {
	for name, c := range map[string]struct {
		use  func(*bench, *File)
		runs bool
	}{
		"readahead":         {func(b *bench, x *File) { b.speculate(x, false) }, true},
		"released":          {func(b *bench, x *File) { b.speculate(x, false); b.Release(1) }, false},
		"hinted again":      {func(b *bench, x *File) { b.speculate(x, false); b.Release(1); b.speculate(x, false) }, true},
		"of another reader": {func(b *bench, x *File) { b.speculate(x, false); b.start(x); b.Release(1) }, true},
		"a killed reader":   {func(b *bench, x *File) { b.start(x)() }, false},
	} {
		simulate(t, 1024, func(t *testing.T, b *bench) {
			x := b.open(1, 8*mib)
			x.Origin = func(context.Context, int64) (Origin, error) {
				return Origin{Route: &b.route, Fetch: func(ctx context.Context, _ *Flight) error { <-ctx.Done(); return ctx.Err() }}, nil
			}
			c.use(b, x)
			if time.Sleep(linger + time.Millisecond); c.runs != (b.Flights() > 0) {
				t.Errorf("%s: %d flights are left", name, b.Flights())
			}
		})
	}
}

// While too much waits for the disks, reads go on uncached and nothing is speculated. A load waits for the disk.
func TestDisksBehind(t *testing.T) {
	simulate(t, 1024, func(t *testing.T, b *bench) {
		b.backlog.Add(b.options.Memory)
		x := b.open(1, 4*mib)
		if b.read(x, 0, mib); b.cache.CachedBytes(1) != 0 || b.speculate(x, false) > mib {
			t.Error("bytes were stored or speculated")
		}
		if err := b.Ensure(t.Context(), x, 0, 4*mib, Load); err != nil || b.cache.CachedBytes(1) != 4*mib {
			t.Errorf("%d bytes were loaded, %v", b.cache.CachedBytes(1), err)
		}
	})
}

// A cache that refuses a piece only for a moment keeps it, and speculation goes on.
func TestRefusedPieceIsOfferedAgain(t *testing.T) {
	for _, brief := range []bool{true, false} {
		simulate(t, 1024, func(t *testing.T, b *bench) {
			setQuota := func(quota int64) {
				if err := b.cache.SetQuota(b.dir, quota); err != nil {
					t.Fatal(err)
				}
			}
			setQuota(1)
			b.read(b.open(1, mib), 0, mib)
			if synctest.Wait(); brief {
				setQuota(64 * mib)
			}
			if time.Sleep(2 * storePause); b.Refusing() == brief || (b.cache.CachedBytes(1) == mib) != brief {
				t.Errorf("brief %v: %d bytes are cached, refusing %v", brief, b.cache.CachedBytes(1), b.Refusing())
			}
		})
	}
}

// A flight of readahead goes no faster than the disk, until a reader waits for it.
func TestReadaheadTakesLittleMemory(t *testing.T) {
	simulate(t, 1024, func(t *testing.T, b *bench) {
		fl := newFlight(b.Scheduler, b.open(1, 2*mib), Origin{Route: &b.route}, blockcache.Range{Len: 2 * mib}) // nothing stores it
		fl.priority, fl.speculative = Readahead, true
		go fl.Append(t.Context(), make([]byte, 2*mib))
		if synctest.Wait(); len(fl.pieces) != unstoredPieces {
			t.Errorf("%d pieces wait for the disk", len(fl.pieces))
		}
		fl.noteStored(pieceSize, true)
		if fl.enter(want{interest: reading}) || !fl.enter(want{off: mib, interest: reading}) {
			t.Error("a stored piece is kept, or another is not")
		}
		if synctest.Wait(); fl.verified != 2*mib {
			t.Error("the reader waits for the disk")
		}
	})
}

// A queue that moves is no failure, however long it is. Nor do copies from other workers hold up a source.
func TestLongQueue(t *testing.T) {
	simulate(t, 1, func(t *testing.T, b *bench) {
		near, peers := b.open(2, 1), &Route{Kind: Peer}
		near.Origin = func(context.Context, int64) (Origin, error) {
			return Origin{Route: peers, Fetch: func(ctx context.Context, _ *Flight) error { <-ctx.Done(); return ErrStopping }}, nil
		}
		b.delay = 4 * time.Second
		x := b.open(1, 16*mib)
		defer b.start(near)()
		defer b.start(x)()
		b.read(x, 15*mib, mib)
		for id := range int64(8) { // nor if its files are tiny
			defer b.start(b.open(10+id, 1))()
		}
		b.read(b.open(20, 1), 0, 1)
	})
}

func TestDemandOutlastsAnEviction(t *testing.T) {
	simulate(t, 1024, func(t *testing.T, b *bench) {
		x := b.open(1, 4*mib)
		done := b.start(x)
		time.Sleep(time.Second)
		b.cache.DropBlock(1, 0)
		b.read(x, 0, 4*mib)
		if done(); b.bytes != 4*mib || b.Flights() > 0 {
			t.Errorf("%d bytes were fetched, and %d flights are left", b.bytes, b.Flights())
		}
	})
}

func TestFetchFailsBeforeItsRead(t *testing.T) {
	denied := errors.New("denied")
	for name, c := range map[string]struct {
		failure  error
		then     func(b *bench, x *File, done func()) (reader *File)
		want     error
		requests int // after the one that fails
	}{
		"the same call":  {denied, func(_ *bench, x *File, _ func()) *File { return x }, denied, 0},
		"started again":  {denied, func(b *bench, x *File, _ func()) *File { b.start(x); return x }, denied, 0},
		"another call":   {denied, func(b *bench, _ *File, _ func()) *File { return b.open(1, mib) }, nil, 1},
		"after its end":  {denied, func(_ *bench, x *File, done func()) *File { done(); return x }, nil, 1},
		"a slow reader":  {denied, func(_ *bench, x *File, _ func()) *File { time.Sleep(2 * retainFor); return x }, nil, 1},
		"only abandoned": {ErrAbandoned, func(_ *bench, x *File, _ func()) *File { return x }, nil, 1},
	} {
		simulate(t, 1024, func(t *testing.T, b *bench) {
			x := b.open(1, mib)
			healthy := x.Origin
			x.Origin = func(context.Context, int64) (Origin, error) {
				x.Origin = healthy
				return Origin{Route: &b.route, Fetch: func(context.Context, *Flight) error { return c.failure }}, nil
			}
			done := b.start(x)
			synctest.Wait()
			_, _, err := b.Read(t.Context(), c.then(b, x, done), make([]byte, 1), 0, mib, func() error { return nil })
			if b.settle(); err != c.want || len(b.order) != c.requests {
				t.Errorf("%s: %v after %d more requests", name, err, len(b.order))
			}
		})
	}
}

func TestRestart(t *testing.T) {
	simulate(t, 1, func(t *testing.T, b *bench) {
		old := b.open(1, 8*mib)
		b.speculate(old, false)
		if err := b.Restart(t.Context(), func() error { return nil }); err != nil || b.Flights() > 0 {
			t.Fatal(b.Flights(), err)
		}
		if err := b.Ensure(t.Context(), old, 0, 8*mib, Load); err != ErrStopping {
			t.Errorf("a file of the earlier cluster: %v", err)
		}
		b.read(b.open(1, 8*mib), 0, 8*mib)
	})
}

func TestRangeOf(t *testing.T) {
	file := blockcache.FileInfo{Length: 100*mib - 3, BlockSize: 64 * mib}
	for name, c := range map[string]struct {
		off, end  int64
		rangeless bool
		want      [2]int64
	}{
		"a byte":            {chunk + 5, chunk + 6, false, [2]int64{chunk, 2 * chunk}},
		"across a multiple": {7 * mib, 9 * mib, false, [2]int64{7 * mib, 9 * mib}},
		"long":              {7 * mib, 30 * mib, false, [2]int64{7 * mib, 8 * mib}},
		"across a block":    {63 * mib, 65 * mib, false, [2]int64{63 * mib, 64 * mib}},
		"the end":           {99 * mib, 100*mib - 3, false, [2]int64{99 * mib, 100*mib - 3}},
		"without ranges":    {0, 1, true, [2]int64{0, 64 * mib}},
	} {
		if off, end := rangeOf(want{off: c.off, end: c.end, size: 8 * mib}, file, c.rangeless); [2]int64{off, end} != c.want {
			t.Errorf("%s: %d to %d", name, off, end)
		}
	}
}
