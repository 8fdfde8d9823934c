package master_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/ufs"
)

// While a file moves between both ends of a directory of several pages, every listing has it once: the leader's, that of
// any master, and one that asks the under file system first. Time is simulated: a follower that a busy host delays would refuse to answer.
func TestListingsAreOfOneState(t *testing.T) {
	need.Long(t, "uses much processor time")
	t.Parallel()
	synctest.Test(t, listWhileAFileMoves)
}

func listWhileAFileMoves(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Workers: 1, Simulated: true})
	for i := range 2500 {
		write(t, c, fmt.Sprintf("d/m%04d", i), nil)
	}
	f := c.Client()
	if _, err := f.Create(t.Context(), "/d/a", client.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	moves, ends := 0, [2]string{"/d/a", "/d/z"}
	move := func(listed *atomic.Bool) {
		for last := moves + 10000; moves < last && !listed.Load(); moves++ { // no time passes until it stops
			if err := f.Rename(t.Context(), ends[moves%2], ends[1-moves%2]); err != nil {
				t.Error(err)
				return
			}
		}
	}
	throughClient := func(o client.StatOptions) func(ctx context.Context) ([]string, error) {
		return func(ctx context.Context) (names []string, err error) {
			for i, err := range f.List(ctx, "/d", o) {
				if err != nil {
					return nil, err
				}
				names = append(names, i.Name)
			}
			return names, nil
		}
	}
	looks := map[string]func(context.Context) ([]string, error){
		"leader": throughClient(client.StatOptions{}),
		"sync":   throughClient(client.StatOptions{Sync: true}),
	}
	for i := range c.Masters {
		master := pb.NewFileSystemMasterClientServiceClient(c.Conn(i))
		looks[fmt.Sprint("master ", i)] = func(ctx context.Context) ([]string, error) {
			return listKnown(wire.Known(ctx), master, "/d")
		}
	}
	_, err := looks["leader"](t.Context()) // now any master knows
	must(t, err)
	for range 15 {
		for who, look := range looks {
			var listed atomic.Bool
			var mover sync.WaitGroup
			mover.Go(func() { move(&listed) })
			names, err := look(t.Context())
			listed.Store(true)
			mover.Wait()
			must(t, err)
			if len(names) != 2501 || slices.Contains(names, "a") == slices.Contains(names, "z") || !slices.IsSorted(names) {
				t.Errorf("%s: %d names, a %v, z %v", who, len(names), slices.Contains(names, "a"), slices.Contains(names, "z"))
			}
		}
	}
	if moves < 15 {
		t.Errorf("the file has moved only %d times", moves)
	}
}

// describedBucket keeps attributes, which cost a request for each file. So a listing of names leaves its directories unloaded.
type describedBucket struct {
	*keyBucket
	ufs.AttributeKeeper
	described atomic.Int64
	unlimited atomic.Bool // a listing had no budget
}

func (*describedBucket) KeepsAttributes() bool { return true }

func (b *describedBucket) Describe(_ context.Context, _ string, entries []ufs.Info, _ time.Time, wanted func(ufs.Info) bool) error {
	for _, info := range entries {
		if !info.Dir && wanted(info) {
			b.described.Add(1)
		}
	}
	return nil
}

func (b *describedBucket) ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ufs.ListPage, error] {
	if ufs.PageBudgetOf(ctx) == nil {
		b.unlimited.Store(true)
	}
	return b.keyBucket.ListPages(ctx, name, after, flat)
}

// shortOfMemory is a master with a small bound on the memory of listings, and such a bucket at /b.
type shortOfMemory struct {
	*lone
	bucket *describedBucket
	used   func() int
}

const listingMemory = 4 << 20

func withLittleMemory(t *testing.T, keys []string, test func(t *testing.T, m *shortOfMemory)) {
	overBucket(t, keys, func(t *testing.T, l *lone, b *keyBucket) {
		m := &shortOfMemory{lone: l, bucket: &describedBucket{keyBucket: b}, used: l.LimitListingMemory(listingMemory)}
		m.swap("mem://described", m.bucket)
		must(t, m.Mount(t.Context(), "/b", "mem://described", client.MountOptions{ReadOnly: true}))
		b.requests()
		test(t, m)
		if described := m.bucket.described.Load(); described > 0 || m.bucket.unlimited.Load() {
			t.Errorf("%d files were described; a listing had no budget: %v", described, m.bucket.unlimited.Load())
		}
	})
}

// readNames reads a directory as a mount does, and fails if the bound is exceeded by more than a page of names for each reader.
func (m *shortOfMemory) readNames(dir string, readers int, each func(read int) bool) (names []string) {
	for info, err := range m.List(wire.AskNamesOnly(ufs.InPages(m.t.Context())), dir, client.StatOptions{MaxAge: -1}) {
		names = append(names, info.Name)
		if err != nil || len(names)%500 == 0 && m.used() > listingMemory+readers*64<<10 {
			m.t.Errorf("%s: %d bytes after %d names, %v", dir, m.used(), len(names), err)
			break
		}
		if each != nil && !each(len(names)) {
			break
		}
	}
	return names
}

// Together the names would take three times the bound. The directory "part" comes behind all "part-…".
func TestLoadsShareOneBound(t *testing.T) {
	const readers, files = 4, 60_000
	keys := slices.Concat(keysLike("d%d/part-%06d", readers, files), keysLike("d%d/part/x", readers))
	withLittleMemory(t, keys, func(t *testing.T, m *shortOfMemory) {
		var all sync.WaitGroup
		for i := range readers {
			all.Go(func() {
				names := m.readNames(fmt.Sprint("/b/d", i), readers, nil)
				slices.Sort(names)
				if got := len(names); got != files+1 || len(slices.Compact(names)) != got {
					t.Errorf("d%d: %d names, %d distinct", i, got, len(slices.Compact(names)))
				}
			})
		}
		all.Wait()
		if pages := m.bucket.pages.Load(); pages > readers*files/1000*6/5 { // a load that is ended has read up to two pages in vain
			t.Errorf("%d pages", pages)
		}
	})
}

func TestCachedNamesMakeRoom(t *testing.T) {
	const dirs, files = 6, 30_000
	withLittleMemory(t, keysLike("d%d/%06d", dirs, files), func(t *testing.T, m *shortOfMemory) {
		for i := range dirs {
			dir := fmt.Sprint("/b/d", i)
			m.readNames(dir, 1, nil)
			m.bucket.requests()
			if names, requests := m.readNames(dir, 1, nil), m.bucket.requests(); len(names) != files || requests > 0 {
				t.Errorf("%s again: %d names by %d requests", dir, len(names), requests)
			}
		}
	})
}

// A reader pauses with most of the memory. Another one takes that, and its names stay whole. The first goes on at its cursor.
func TestPausedLoadMakesRoom(t *testing.T) {
	const large, small = 75_000, 30_000
	withLittleMemory(t, slices.Concat(keysLike("large/%06d", large), keysLike("small/%06d", small)), func(t *testing.T, m *shortOfMemory) {
		names := m.readNames("/b/large", 1, func(read int) bool {
			if read == 65_000 {
				m.readNames("/b/small", 2, nil)
				m.bucket.requests()
				if names, requests := m.readNames("/b/small", 2, nil), m.bucket.requests(); len(names) != small || requests > 0 {
					t.Errorf("again: %d names by %d requests", len(names), requests)
				}
			}
			return true
		})
		if pages := m.bucket.pages.Load(); len(names) != large || len(slices.Compact(names)) != large || pages > 11 {
			t.Errorf("%d names, the last 10,000 by %d pages", len(names), pages)
		}
	})
}

// Such a listing does not load the name, so only its list can tell that the miss is outdated.
func TestListedNameEndsAMiss(t *testing.T) {
	overBucket(t, keysLike("d/%02d", 20), func(t *testing.T, m *lone, b *keyBucket) {
		m.swap("mem://described", &describedBucket{keyBucket: b})
		must(t, m.Mount(t.Context(), "/b", "mem://described", client.MountOptions{}))
		_, err := m.Stat(t.Context(), "/b/d/new", client.StatOptions{})
		want(t, err, syscall.ENOENT, "")
		b.change(func() { b.keys = append(b.keys, "d/new") })
		for _, err := range m.List(wire.AskNamesOnly(t.Context()), "/b/d", client.StatOptions{}) {
			must(t, err)
		}
		_, err = m.Publish(t.Context(), client.Publication{Path: "/b/d/new", Default: client.AsyncThrough})
		want(t, err, syscall.EEXIST, "")
	})
}
