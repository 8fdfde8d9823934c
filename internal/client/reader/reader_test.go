package reader

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
)

const kib, mib = 1 << 10, 1 << 20

// workers is a source whose byte at an offset is that offset modulo 251.
type workers struct {
	local, full bool          // misses could be read from this host's disk; hints are refused
	hold        chan struct{} // not nil: streams wait for it

	mu                                   sync.Mutex
	streams, streamed, canceled          int64
	hints, hintedAhead, hintedEnd, whole int64
}

func content(off int64, n int) []byte {
	period := make([]byte, 251)
	for i := range period {
		period[i] = byte((off + int64(i)) % 251)
	}
	return bytes.Repeat(period, n/251+1)[:n]
}

func (w *workers) ReadLocal(context.Context, []byte, int64) (int, bool) { return 0, w.local }

func (w *workers) Stream(ctx context.Context, to Sink, off int64) error {
	w.mu.Lock()
	w.streams, w.streamed = w.streams+1, w.streamed+int64(to.Missing())
	hold := w.hold
	w.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			w.mu.Lock()
			defer w.mu.Unlock()
			w.canceled++
			return ctx.Err()
		}
	}
	return to.Fill(bytes.NewReader(content(off, to.Missing())), to.Missing())
}

func (w *workers) Hint(_ context.Context, off, end int64, whole bool) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hints++; whole {
		w.whole = max(w.whole, end)
	} else {
		w.hintedAhead, w.hintedEnd = max(w.hintedAhead, end-off), max(w.hintedEnd, end)
	}
	if w.full {
		return off
	}
	return end
}

func newGroup() *Group { return &Group{Buffer: 16 * mib, Pool: new(wire.Buffers)} }

func open(t *testing.T, g *Group, length int64, w *workers) *Reader {
	r := g.Open(t.Context(), File{Dir: "/d", Length: length, BlockSize: 64 * mib, Cached: true}, w)
	t.Cleanup(func() { r.Close() })
	return r
}

// read reads a range in pieces, and lets the calls of each end.
func read(t *testing.T, r *Reader, off, n, piece int64) {
	t.Helper()
	p := make([]byte, piece)
	for end := off + n; off < end; off += piece {
		if _, err := r.ReadAt(t.Context(), p, off); err != nil || !bytes.Equal(p, content(off, len(p))) {
			t.Fatalf("wrong bytes at %d, or %v", off, err)
		}
		synctest.Wait()
	}
}

// What each program earns: the longest readahead, and how much of the whole file.
func TestSpeculationIsEarned(t *testing.T) {
	const length = 4096 * mib
	runs := func(count, n, piece int64, at func(i int64) int64) func(*pattern) int64 {
		return func(p *pattern) (ahead int64) {
			for i := range count {
				for off := int64(0); off < n; off += piece {
					ahead = max(ahead, p.ahead(p.read(at(i)+off, piece)))
				}
			}
			return ahead
		}
	}
	start, scattered := func(int64) int64 { return 0 }, func(i int64) int64 { return (1 + i*37%100) * 40 * mib }
	for name, c := range map[string]struct {
		habit        habit
		program      func(*pattern) int64
		ahead, whole int64
	}{
		"a header":                   {program: runs(1, 128*kib, 128*kib, start)},
		"the same header again":      {program: runs(100, 128*kib, 128*kib, start)},
		"the start":                  {program: runs(1, 2*mib, mib, start), ahead: 28 * mib},
		"the start, after waste":     {habit: habit{parts: true}, program: runs(1, 2*mib, mib, start)},
		"the start, after a stream":  {habit: habit{streamed: 64 * mib}, program: runs(1, mib, mib, start), ahead: 127 * mib},
		"a stream":                   {program: runs(1, 100*mib, mib, start), ahead: 1024 * mib},
		"a stream out of order":      {program: runs(200, mib, mib, func(i int64) int64 { return (i ^ 1) * mib }), ahead: 1024 * mib},
		"samples":                    {program: runs(90, 2*mib, mib, scattered)},
		"columns":                    {program: runs(20, 8*mib, mib, func(i int64) int64 { return (1 + i) * 100 * mib }), ahead: 5 * mib},
		"the headers of an archive":  {program: runs(1000, 16*kib, 16*kib, func(i int64) int64 { return i * mib })},
		"tensors in the wrong order": {program: runs(4, 4*mib, mib, scattered), ahead: mib, whole: 512 * mib},
	} {
		p := &pattern{length: length, limit: 1024 * mib, habit: c.habit}
		if ahead := c.program(p); ahead != c.ahead || p.whole() != c.whole {
			t.Errorf("%s: %d KiB ahead and %d KiB of the file, want %d and %d", name, ahead/kib, p.whole()/kib, c.ahead/kib, c.whole/kib)
		}
	}
}

func TestAStreamCrossesTheNetworkOnce(t *testing.T) {
	for name, c := range map[string]struct {
		w        *workers
		buffered bool
	}{"remote": {&workers{}, true}, "local": {&workers{local: true}, false}, "local, without room": {&workers{local: true, full: true}, true}} {
		synctest.Test(t, func(t *testing.T) {
			read(t, open(t, newGroup(), 96*mib, c.w), 0, 96*mib, mib)
			if w := c.w; w.streamed != 96*mib || (w.streams < 24) != c.buffered || w.hints > 16 || w.hintedEnd != 96*mib {
				t.Errorf("%s: %+v", name, w)
			}
		})
	}
}

func TestExplicitLimitsBind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := &workers{}, newGroup()
		r := open(t, g, 1024*mib, w)
		r.Expect(0, 40*mib)
		if read(t, r, 0, 40*mib, mib); w.streamed != 40*mib || w.hintedEnd != 40*mib {
			t.Errorf("an announced range: %+v", w)
		}
		w, g.Buffer = &workers{}, -1
		if read(t, open(t, g, 1024*mib, w), 0, 8*mib, mib); w.streamed != 8*mib || w.hints > 0 {
			t.Errorf("without readahead: %+v", w)
		}
	})
}

func TestASmallFileIsFetchedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &workers{local: true}
		r := open(t, newGroup(), 640*kib, w)
		if err := r.Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		if read(t, r, 0, 640*kib, 64*kib); w.streams != 1 || w.hints > 0 {
			t.Errorf("%+v", w)
		}
	})
}

func TestReadersShareTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup()
		g.Memory = 16 * mib
		for range 12 {
			if read(t, open(t, g, 64*mib, &workers{}), 0, 6*mib, mib); g.held > g.Memory {
				t.Fatalf("%d MiB are held", g.held/mib)
			}
		}
		time.Sleep(idleAfter)
		last := open(t, g, 64*mib, &workers{})
		if read(t, last, 0, 6*mib, mib); len(g.readers) != 1 || g.held < 4*mib {
			t.Errorf("%d readers hold %d MiB", len(g.readers), g.held/mib)
		}
		if last.Close(); g.held != 0 {
			t.Errorf("%d bytes are left", g.held)
		}
	})
}

// Dropping the buffer cancels its streams, except those that a read waits for.
func TestDropSparesWaitingReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &workers{hold: make(chan struct{})}
		r, done := open(t, newGroup(), 64*mib, w), make(chan error)
		go func() {
			_, err := r.ReadAt(t.Context(), make([]byte, mib), 0)
			done <- err
		}()
		synctest.Wait()
		r.Drop()
		synctest.Wait()
		close(w.hold)
		if err := <-done; err != nil || w.canceled == 0 || w.canceled != w.streams-1 {
			t.Errorf("%v, %+v", err, w)
		}
	})
}

func TestWhoCompletesAFile(t *testing.T) {
	for _, c := range []struct {
		off, want bool
		read      int64
	}{{false, true, 4 * mib}, {false, false, 3 * mib}, {true, false, 4 * mib}} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup()
			g.NoWhole = c.off
			r := open(t, g, 16*mib, &workers{})
			if read(t, r, 0, c.read, mib); r.Close() != c.want {
				t.Errorf("%+v", c)
			}
		})
	}
}

func TestRandomReads(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random, g := rand.New(rand.NewPCG(seed, 1)), newGroup()
			g.Memory = random.Int64N(32 * mib)
			r := open(t, g, 20*mib+7, &workers{local: seed%2 == 0, full: seed%3 == 0})
			r.file.BlockSize = (1 + random.Int64N(40)) * 64 * kib
			for range 10 {
				piece := 1 + random.Int64N(1<<random.IntN(19))
				read(t, r, random.Int64N(3)*random.Int64N(6*mib), random.Int64N(20)*piece, piece)
			}
			if r.Close(); g.held != 0 {
				t.Errorf("seed %d: %d bytes are left", seed, g.held)
			}
		})
	}
}

// BenchmarkWindow is what a read of 128 KiB in order costs to plan.
func BenchmarkWindow(b *testing.B) {
	p := &pattern{length: 1 << 60, limit: 1024 * mib}
	for off := int64(0); b.Loop(); off += 128 * kib {
		r := p.read(off, 128*kib)
		p.buffer(r, p.ahead(r), 16*mib)
	}
}

// An open fetches a small file for all who wait. When it is interrupted, another takes over.
func TestInterruptedPrepareFailsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &workers{hold: make(chan struct{})}
		r, results := open(t, newGroup(), 100*kib, w), make(chan error)
		first, interrupt := context.WithCancel(t.Context())
		for _, ctx := range []context.Context{first, t.Context(), t.Context()} {
			go func() { results <- r.Prepare(ctx) }()
			synctest.Wait()
		}
		if interrupt(); <-results == nil {
			t.Error("the interrupted call succeeded")
		}
		close(w.hold)
		for range 2 {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
		if read(t, r, 0, 100*kib, 100*kib); w.streams != 2 {
			t.Errorf("%d streams, want 2", w.streams)
		}
	})
}

// Reads that wait for a stalled source take no more than the group's memory, and delay no other read.
func TestStalledReadersBlockNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, stalled := newGroup(), &workers{hold: make(chan struct{})}
		g.Memory = 4 * mib
		var reads sync.WaitGroup
		var taken int64
		for range 32 {
			r, p := open(t, g, 64*mib, stalled), make([]byte, 300*kib)
			r.Expect(0, 320*kib)
			reads.Go(func() {
				if _, err := r.ReadAt(t.Context(), p, 0); err != nil || !bytes.Equal(p, content(0, len(p))) {
					t.Errorf("wrong bytes, or %v", err)
				}
			})
			synctest.Wait()
			for _, pg := range r.pages {
				taken += int64(cap(*g.Pool.Get(int(pg.end - pg.off))))
			}
		}
		if taken != g.Memory {
			t.Errorf("pages take %d KiB", taken/kib)
		}
		read(t, open(t, g, 64*mib, &workers{}), 0, 4*mib, mib)
		close(stalled.hold)
		reads.Wait()
	})
}
