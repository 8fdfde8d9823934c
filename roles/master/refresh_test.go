package master_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

const refreshInterval = 20 * time.Second

// meteredBucket counts requests as a store of objects does. Each takes a while.
type meteredBucket struct {
	mem.Bucket
	lists, stats atomic.Int64
	delay        atomic.Int64
	down         atomic.Bool
}

func (b *meteredBucket) request(ctx context.Context, count *atomic.Int64) error {
	count.Add(1)
	select {
	case <-time.After(time.Duration(b.delay.Load())):
	case <-ctx.Done():
		return ufs.Ended("request", "", ctx.Err())
	}
	if b.down.Load() {
		return &ufs.Reason{Errno: syscall.ECONNREFUSED, Text: "down", Temporary: true}
	}
	return nil
}

func (b *meteredBucket) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if err := b.request(ctx, &b.stats); err != nil {
		return ufs.Info{}, err
	}
	return b.Bucket.Stat(ctx, name)
}

func (b *meteredBucket) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return b.paged(ctx, b.Bucket.List(ctx, name))
}

func (b *meteredBucket) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return b.paged(ctx, b.Bucket.ListAll(ctx, name))
}

func (b *meteredBucket) paged(ctx context.Context, all iter.Seq2[ufs.Info, error]) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		n, err := 0, b.request(ctx, &b.lists)
		for info, failed := range all {
			if n++; n%1000 == 0 && err == nil {
				err = b.request(ctx, &b.lists)
			}
			if err != nil {
				break
			}
			if !yield(info, failed) {
				return
			}
		}
		if err != nil {
			yield(ufs.Info{}, err)
		}
	}
}

// requests returns those since its last call.
func (b *meteredBucket) requests() (lists, stats int64) { return b.lists.Swap(0), b.stats.Swap(0) }

// followed is a master over a bucket with a sync interval, in simulated time.
type followed struct {
	*lone
	t      *testing.T
	bucket *meteredBucket
	files  []string

	mu     sync.Mutex
	pushed []string
}

func follow(t *testing.T, dirs, each int, wrap func(*meteredBucket) ufs.UFS) *followed {
	f := &followed{t: t, bucket: &meteredBucket{Bucket: mem.Bucket{UFS: mem.New()}}}
	f.bucket.delay.Store(int64(20 * time.Millisecond))
	for i := range dirs * each {
		name := fmt.Sprintf("set/d%d/f%d", i/each, i%each)
		f.bucket.Put(name, []byte("x"))
		f.files = append(f.files, "/"+name)
	}
	var source ufs.UFS = f.bucket
	if wrap != nil {
		source = wrap(f.bucket)
	}
	f.lone = alone(t, func(o *master.Options) {
		o.SyncInterval, o.Election, o.Heartbeat = refreshInterval, 2*time.Second, time.Second
	}, map[string]ufs.UFS{"mem://root": source})
	return f
}

// watch listens to pushes, as a mount does.
func (f *followed) watch() {
	go hearAll(f.t.Context(), f.FS, 1, onChange(func(paths []string, _ bool) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.pushed = append(f.pushed, paths...)
	}))
	time.Sleep(time.Second)
}

func (f *followed) pushes() (paths []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	paths, f.pushed = f.pushed, nil
	return paths
}

// use stats files, and fails if that has waited for the bucket.
func (f *followed) use(files []string) {
	f.t.Helper()
	began := time.Now()
	for _, p := range files {
		_, err := f.Stat(f.t.Context(), p, client.StatOptions{})
		must(f.t, err)
	}
	if waited := time.Since(began); waited >= time.Duration(f.bucket.delay.Load()) {
		f.t.Fatalf("known files have waited %s", waited)
	}
}

func TestUnchangedTreeCostsOneFlatListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 30, 50, nil)
		f.watch()
		below(t, f.FS, "/set", client.StatOptions{})
		time.Sleep(time.Second)
		f.bucket.requests()
		f.pushes()
		logged := f.LastApplied()
		for range 3 {
			time.Sleep(refreshInterval * 3 / 4)
			f.use(f.files[:100])
		}
		time.Sleep(2 * time.Second)
		if lists, stats := f.bucket.requests(); lists != 3*2 || stats != 0 {
			t.Errorf("three rounds over 1,530 names: %d listings, %d lookups", lists, stats)
		}
		if pushed := f.pushes(); len(pushed) > 0 || f.LastApplied() != logged {
			t.Errorf("pushed %v, and logged %d entries", pushed, f.LastApplied()-logged)
		}

		time.Sleep(7 * time.Minute) // no mount keeps an answer longer
		f.bucket.requests()
		time.Sleep(3 * refreshInterval)
		if lists, stats := f.bucket.requests(); lists+stats > 0 {
			t.Errorf("an idle tree costs %d listings and %d lookups", lists, stats)
		}
		f.bucket.Put("set/d0/f0", []byte("longer"))
		if info, err := f.Stat(t.Context(), "/set/d0/f0", client.StatOptions{}); err != nil || info.Length != 6 {
			t.Errorf("after the pause: %d bytes, %v", info.Length, err)
		}
	})
}

// A mount asks once and keeps the answer. All changes must reach it within the interval, whichever way the source is compared.
func TestChangesArePushedInTime(t *testing.T) {
	t.Parallel()
	for name, wrap := range map[string]func(*meteredBucket) ufs.UFS{
		"flat":         nil,
		"by directory": func(b *meteredBucket) ufs.UFS { return struct{ ufs.UFS }{b} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := follow(t, 6, 6, wrap)
				f.watch()
				below(t, f.FS, "/set", client.StatOptions{})
				random := rand.New(rand.NewPCG(1, 2))
				for round := range 8 {
					time.Sleep(time.Duration(random.Int64N(int64(refreshInterval))))
					f.pushes()
					for range 1 + random.IntN(5) {
						name := fmt.Sprintf("set/d%d/f%d", random.IntN(6), 1+random.IntN(8))
						if f.bucket.Delete(name); random.IntN(3) > 0 {
							f.bucket.Put(name, make([]byte, round+2))
						}
					}
					f.bucket.Put("set/d0/f0", make([]byte, round+2))
					time.Sleep(refreshInterval)
					if pushed := f.pushes(); !slices.Contains(pushed, "/set/d0") {
						t.Fatalf("round %d: only %v were pushed", round, pushed)
					}
					got, want := below(t, f.FS, "/set", known), below(t, f.FS, "/set", client.StatOptions{Sync: true})
					if !slices.Equal(got, want) {
						t.Fatalf("round %d: the namespace has\n%v\nand the bucket\n%v", round, got, want)
					}
				}
			})
		})
	}
}

// A program is still walking a tree when its first round is due. The directories that it comes to then are part of that round.
func TestRefreshListsATreeOnceAtATime(t *testing.T) {
	t.Parallel()
	for name, fails := range map[string]bool{"the listing succeeds": false, "it fails": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := follow(t, 60, 2, nil)
				f.watch()
				_, err := f.LoadTree(t.Context(), "/set", client.StatOptions{})
				must(t, err)
				walk := func(from, to int) {
					for i := from; i < to; i++ {
						names(t, f.FS, fmt.Sprint("/set/d", i), false)
						time.Sleep(100 * time.Millisecond)
					}
				}
				walk(0, 30)
				f.bucket.requests()
				f.bucket.delay.Store(int64(4 * time.Second))
				f.bucket.down.Store(fails)
				f.bucket.Delete("set/d59/f0")
				for f.bucket.lists.Load() == 0 {
					time.Sleep(100 * time.Millisecond)
				}
				walk(30, 60)
				time.Sleep(3 * time.Second)
				if lists, _ := f.bucket.requests(); lists != 1 {
					t.Errorf("one round took %d listings", lists)
				}
				f.bucket.down.Store(false)
				f.bucket.Delete("set/d59/f1")
				time.Sleep(2 * refreshInterval)
				if left := below(t, f.FS, "/set/d59", known); len(left) > 0 {
					t.Errorf("later rounds have left %v", left)
				}
			})
		})
	}
}

func TestSlowRefreshDelaysNoCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 4, 5, nil)
		below(t, f.FS, "/set", client.StatOptions{})
		f.bucket.delay.Store(int64(3 * refreshInterval))
		for range 20 {
			time.Sleep(refreshInterval / 4)
			f.use(f.files)
		}
	})
}

func TestRefreshResumesAfterAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 4, 5, nil)
		f.watch()
		below(t, f.FS, "/set", client.StatOptions{})
		f.bucket.down.Store(true)
		f.bucket.Delete("set/d1/f1")
		time.Sleep(3 * refreshInterval)
		if _, err := f.Stat(t.Context(), "/set/d1/f1", client.StatOptions{}); err != nil {
			t.Errorf("while the source is down: %v", err)
		}
		f.bucket.down.Store(false)
		time.Sleep(refreshInterval)
		if _, err := f.Stat(t.Context(), "/set/d1/f1", known); ufs.Errno(err) != syscall.ENOENT {
			t.Errorf("after the outage: %v", err)
		}
	})
}

// What is not in use is neither listed again and again, nor loaded.
func TestRefreshLeavesUnusedPartsAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 3, 1, nil)
		for i := range 9000 {
			f.bucket.Put(fmt.Sprint("set/large/", i), nil)
		}
		f.watch()
		used := append(f.files, "/set/large/7")
		for _, p := range used {
			_, err := f.Stat(t.Context(), p, client.StatOptions{})
			must(t, err)
		}
		time.Sleep(refreshInterval) // in which a flat listing is given up
		f.bucket.requests()
		logged := f.LastApplied()
		time.Sleep(refreshInterval * 3 / 4)
		f.use(used)
		if lists, stats := f.bucket.requests(); lists != 0 || stats != 4 || f.LastApplied() != logged {
			t.Errorf("four files: %d listings, %d lookups, %d entries logged", lists, stats, f.LastApplied()-logged)
		}
		f.bucket.Delete("set/large/7")
		time.Sleep(refreshInterval)
		if pushed := f.pushes(); !slices.Contains(pushed, "/set/large") {
			t.Errorf("pushed: %v", pushed)
		}
	})
}

// A mount keeps what it has made without asking for it.
func TestChangedPathsAreInUse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 1, 1, nil)
		f.watch()
		_, err := f.Stat(t.Context(), f.files[0], client.StatOptions{Sync: true})
		must(t, err)
		must(t, f.Rename(t.Context(), f.files[0], "/set/d0/renamed"))
		must(t, f.Flush(t.Context(), "/", nil))
		f.bucket.Put("set/d0/renamed", []byte("longer"))
		time.Sleep(refreshInterval)
		if info, err := f.Stat(t.Context(), "/set/d0/renamed", known); err != nil || info.Length != 6 {
			t.Errorf("%d bytes, %v", info.Length, err)
		}
	})
}

// More than a few names do not make the refresh list a large directory.
func TestRefreshOfAFewFilesAmongMany(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 1, 22_000, nil)
		f.watch()
		for _, p := range f.files[:20] {
			stat(t, f.FS, p)
		}
		time.Sleep(refreshInterval) // in which a listing is given up
		f.bucket.requests()
		time.Sleep(refreshInterval * 3 / 4)
		if lists, stats := f.bucket.requests(); lists != 0 || stats != 20 {
			t.Errorf("20 files: %d listings, %d lookups", lists, stats)
		}
		h, err := f.Health(t.Context(), false)
		if err != nil || len(h.Faults) != 1 || !strings.Contains(h.Faults[0].Problem, "4800 requests an hour") {
			t.Errorf("%+v, %v", h, err)
		}
	})
}

func TestPrivateDirectoryOutlivesAnOverwrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 2, 1, nil)
		must(t, f.SetAttributes(t.Context(), "/set/d0", client.Attributes{Owner: new("ann"), Mode: new(uint32(0o700))}))
		f.bucket.Delete("set/d0/f0")
		f.bucket.Delete("set/d0")
		time.Sleep(time.Second)
		wantNames(t, f.FS, "/set", true, "d1")
		f.bucket.Put("set/d0/f1", nil)
		wantNames(t, f.FS, "/set", true, "d0", "d1")
		if info := stat(t, f.FS, "/set/d0"); info.Owner != "ann" || info.Mode != 0o700 {
			t.Errorf("owner %s, mode %o", info.Owner, info.Mode)
		}
	})
}

func TestRecursiveChangesReachUnlistedNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, 3, 1, nil)
		must(t, f.SetAttributes(t.Context(), "/set/d0", client.Attributes{Mode: new(uint32(0o770)), Recursive: true}))
		must(t, f.SetACL(t.Context(), "/set/d1", client.ACLModify, []client.ACLEntry{{Kind: client.ACLNamedUser, Name: "ann", Rights: 7}}, true))
		for _, p := range f.files[:2] {
			if mode := stat(t, f.FS, p).Mode; mode&0o070 != 0o070 {
				t.Errorf("%s has mode %o", p, mode)
			}
		}
		stat(t, f.FS, "/set/d2")
		f.bucket.down.Store(true)
		want(t, f.SetAttributes(t.Context(), "/set/d2", client.Attributes{Owner: new("ann"), Recursive: true}), syscall.EIO, "down")
	})
}
