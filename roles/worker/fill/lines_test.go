package fill

import (
	"context"
	"flag"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/blockcache"
	"goosefs/test/linktest"
	"goosefs/ufs/link"
)

var seed = flag.Uint64("seed", 1, "of the faults of the model store")

// modelWorker is a link, a scheduler and a full cache on a model line.
type modelWorker struct {
	*Scheduler
	client *linktest.Client
	route  Route
	ids    *atomic.Int64
}

func newModelWorker(t *testing.T, line *linktest.Line, quota, memory int64, ids *atomic.Int64) *modelWorker {
	cache, err := blockcache.Open(blockcache.Options{Pack: true, Tiers: []blockcache.Tier{{Alias: "SSD", Dirs: []blockcache.Dir{{Path: t.TempDir(), Quota: quota}}}}})
	if err != nil {
		t.Fatal(err)
	}
	w := &modelWorker{client: linktest.NewClient(line, link.Options{}), ids: ids}
	w.route.Link = w.client.Link
	ctx := link.WithPatience(t.Context(), link.Patience{Deadline: time.Minute})
	w.Scheduler = New(ctx, cache, Options{Range: 8 * mib, Requests: 1024, Memory: memory, Patience: time.Minute})
	t.Cleanup(func() {
		w.Stop()
		cache.Close()
	})
	old := make([]byte, min(quota/2, 4*mib))
	for range quota / int64(len(old)) {
		x := w.open(ids.Add(1), int64(len(old)))
		if _, err := x.Cached.Put(0, old); err != nil {
			t.Fatal(err)
		}
		x.Cached.Release()
	}
	return w
}

func (w *modelWorker) open(id, length int64) *File {
	x := &File{Info: blockcache.FileInfo{ID: id, Length: length, BlockSize: 8 * mib}, Store: true}
	x.Cached, _ = w.cache.Acquire(x.Info)
	x.Origin = func(context.Context, int64) (Origin, error) { return Origin{Route: &w.route, Fetch: w.fetch}, nil }
	return x
}

func (w *modelWorker) fetch(ctx context.Context, fl *Flight) error {
	off, n := fl.Rest()
	r, err := w.client.Open(ctx, fmt.Sprint(fl.info.ID), off, n)
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		buf, err := fl.Buffer(ctx)
		if err != nil {
			return err
		}
		got, err := r.Read(buf)
		if fl.Advance(got, true); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// read reads a file in order as a mount does, with hints for a long one.
func (w *modelWorker) read(ctx context.Context, id, length int64, done *atomic.Int64) error {
	x, buf := w.open(id, length), w.buffers.Get(int(min(length, mib)))
	defer w.buffers.Put(buf)
	defer x.Cached.Release()
	defer w.Release(id)
	for off, hint := int64(0), int64(mib); off < length && ctx.Err() == nil; {
		if off >= hint {
			if _, _, err := w.Speculate(ctx, x, Hint{Position: off, Ranges: []blockcache.Range{{Off: off, Len: min(16*off, 768*mib)}}}); err != nil {
				return err
			}
			hint = off + mib
		}
		end := min(roundUp(off+1, mib), length)
		n, _, err := w.Read(ctx, x, (*buf)[:end-off], off, end, func() error { return nil })
		if err != nil {
			return err
		}
		off += int64(n)
		done.Add(int64(n))
	}
	return nil
}

// load caches a file as a job does.
func (w *modelWorker) load(ctx context.Context, id, length int64, done *atomic.Int64) error {
	x := w.open(id, length)
	defer x.Cached.Release()
	defer done.Add(length)
	return w.Ensure(ctx, x, 0, length, Load)
}

// The caches store real bytes, so on the fast lines the store or the memory is the limit. The link's own TestModelLines fills those.
func TestModelLines(t *testing.T) {
	const kib, ms, stream = 1 << 10, time.Millisecond, 1 << 36
	read, load := (*modelWorker).read, (*modelWorker).load
	for i, c := range []struct {
		name                  string
		work                  func(*modelWorker, context.Context, int64, int64, *atomic.Int64) error
		mbits                 float64
		delay                 time.Duration
		workers, readers      int
		length, quota, memory int64
		perSecond             float64
		measure               time.Duration
	}{
		{"one stream", read, 20, 200 * ms, 1, 1, stream, 64 * mib, 512 * mib, 0, 40},
		{"several streams", read, 50, 1 * ms, 1, 4, stream, 128 * mib, 512 * mib, 0, 20},
		{"small files", read, 20, 30 * ms, 1, 16, 100 * kib, 16 * mib, 512 * mib, 0, 10},
		{"little memory", read, 100_000, 200 * ms, 1, 16, 128 * kib, 16 * mib, 2 * mib, 0, 15},
		{"a throttled worker", read, 100_000, 1 * ms, 1, 32, 16 * kib, 4 * mib, 512 * mib, 100, 10},
		{"ten workers", load, 1000, 200 * ms, 10, 16, 16 * kib, 2 * mib, 512 * mib, 300, 10},
		{"a hundred workers", load, 10_000, 20 * ms, 100, 2, 4 * kib, 1 * mib, 512 * mib, 500, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &linktest.Store{Seed: *seed, Faults: 0.01, PerSecond: c.perSecond}
				tr := linktest.Trial{Outage: linktest.Refusing + linktest.Outage((uint64(i)+*seed)%3), Measure: c.measure * time.Second}
				var ids atomic.Int64
				var workers []*modelWorker
				for range c.workers {
					tr.Line = &linktest.Line{Store: store, Rate: c.mbits * 1e6 / 8, Speed: 100e6, Delay: c.delay}
					w := newModelWorker(t, tr.Line, c.quota, c.memory, &ids)
					workers = append(workers, w)
					for range c.readers {
						tr.Work = append(tr.Work, func(ctx context.Context, done *atomic.Int64) error { return c.work(w, ctx, ids.Add(1), c.length, done) })
					}
				}
				tr.Allowed = float64(c.workers) * min(tr.Line.Rate, float64(c.memory/2)/c.delay.Seconds()) // one source gets half of the memory
				if c.perSecond > 0 {
					tr.Allowed = min(tr.Allowed, c.perSecond*float64(c.length))
				}
				tr.Small = func(ctx context.Context, i int) error {
					return workers[i%c.workers].read(ctx, int64(i), linktest.SmallRead, new(atomic.Int64))
				}
				tr.Run(t)
			})
		})
	}
}
