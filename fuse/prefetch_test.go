package fuse

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse/prefetch"
	"goosefs/internal/client"
	"goosefs/internal/wire/history"
	"goosefs/test/wait"
)

// prefetchingTree counts what it is asked to prefetch. Files with an even number are those of worker 0, the others of worker 1.
type prefetchingTree struct {
	*memTree
	names map[int64]string
	sick  int64 // the worker that fails

	mu    sync.Mutex
	asked map[string]int // by name
	calls [2]int         // by worker
}

func (t *prefetchingTree) Bind(*history.Binding) Tree { return t }

func (t *prefetchingTree) PrefetchWorker(info client.Info) (int64, bool) {
	return int64(info.Name[len(info.Name)-1] % 2), info.ReadPolicy.Keeps()
}

func (t *prefetchingTree) Prefetch(_ context.Context, worker int64, files []int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.calls[worker]++; worker == t.sick {
		return errors.New("sick")
	}
	for _, id := range files {
		t.asked[t.names[id]]++
	}
	return nil
}

// coldFiles is a tree with 100 files in /top/d that no worker has.
func coldFiles() *prefetchingTree { return coldFilesOf([]byte("small")) }

func coldFilesOf(content []byte) *prefetchingTree {
	tree := &prefetchingTree{memTree: newMemTree(), names: map[int64]string{}, asked: map[string]int{}, sick: -1}
	tree.workers = []client.Worker{{Live: true, Tiers: []client.Tier{{Quota: 1 << 30}}}}
	for i := range 100 {
		name := fmt.Sprintf("f%02d", i)
		tree.names[tree.put("/top/d/"+name, content)] = name
		tree.update("/top/d/"+name, func(i *client.Info) { i.Blocks[0].Locations[0].Tier = "" })
	}
	return tree
}

// readSome reads files, and returns what was asked for when the prefetcher has done what follows from that.
func (t *prefetchingTree) readSome(test *testing.T, dir string, m *view, from, to int) (asked map[string]int, calls [2]int) {
	test.Helper()
	for i := from; i < to; i++ {
		if _, err := os.ReadFile(fmt.Sprintf("%s/d/f%02d", dir, i)); err != nil {
			test.Fatal(err)
		}
	}
	m.prefetcher.counts() // takes the lock: the race detector knows nothing of the order that the kernel makes
	m.prefetcher.wg.Wait()
	defer m.prefetcher.counts()
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.asked), t.calls
}

func TestPrefetch(t *testing.T) {
	for _, noOpen := range []bool{false, true} {
		tree := coldFiles()
		tree.update("/top/d/f70", func(i *client.Info) { i.Length = prefetch.Largest + 1 })
		tree.update("/top/d/f71", func(i *client.Info) { i.ReadPolicy = client.NoCache })
		tree.update("/top/d/f72", func(i *client.Info) { i.Blocks[0].Locations[0].Tier = "SSD" })
		dir, m := mounted(t, tree, Options{Root: "/top", Prefetch: true, NoOpen: noOpen})
		asked, _ := tree.readSome(t, dir, m, 0, 60)
		for i := 60; i < 100; i++ {
			name, want := fmt.Sprint("f", i), 1
			if 70 <= i && i <= 72 {
				want = 0
			}
			if asked[name] != want {
				t.Errorf("%s was prefetched %d times, want %d", name, asked[name], want)
			}
		}
		before := m.Stats().Used
		tree.readSome(t, dir, m, 60, 70)
		m.prefetcher.mu.Lock()
		m.prefetcher.mu.plan.Expire(time.Now().Add(time.Hour))
		m.prefetcher.mu.Unlock()
		if s := m.Stats(); s.Used != before+10 || s.Vain != 27 || s.VainBytes != 27*5 {
			t.Errorf("%d were used before, and now %+v", before, s)
		}
	}
}

func TestPrefetchLeavesRoomForOpenFiles(t *testing.T) {
	const size = 64 << 10
	tree := coldFilesOf(make([]byte, size))
	tree.workers[0].Tiers[0].Quota = 48 * size
	dir, m := mounted(t, tree, Options{Root: "/top", Prefetch: true})
	var files []*os.File
	openUpTo := func(end int) (prefetched int) {
		for len(files) < end {
			f, err := os.Open(fmt.Sprintf("%s/d/f%02d", dir, len(files)))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { f.Close() })
			files = append(files, f)
		}
		asked, _ := tree.readSome(t, dir, m, 0, 0)
		return len(asked)
	}
	before := openUpTo(48)
	if after := openUpTo(80); after != before {
		t.Errorf("%d files were prefetched while open files fill the cache", after-before)
	}
	for _, f := range files {
		f.Close()
	}
	wait.Until(t, "the mount knows that the files are closed", func() bool { return m.readers.inUse.Load() == 0 })
	if asked, _ := tree.readSome(t, dir, m, 80, 90); asked["f99"] != 1 {
		t.Errorf("the rest of the tree fits, and only %v were prefetched", asked)
	}
}

func TestPrefetchIsOff(t *testing.T) {
	tree := coldFiles()
	dir, m := mounted(t, tree, Options{Root: "/top"})
	if asked, _ := tree.readSome(t, dir, m, 0, 60); len(asked) > 0 {
		t.Errorf("%d files were prefetched", len(asked))
	}
}

func TestPrefetchLeavesASickWorkerAlone(t *testing.T) {
	tree := coldFiles()
	tree.sick = 1
	dir, m := mounted(t, tree, Options{Root: "/top", Prefetch: true})
	_, before := tree.readSome(t, dir, m, 0, 20)
	asked, after := tree.readSome(t, dir, m, 20, 60)
	if before[1] == 0 || after[1] != before[1] || asked["f98"] != 1 {
		t.Errorf("%d calls to the sick worker became %d; the other one prefetched %v", before[1], after[1], asked)
	}
}

func TestPrefetchPausesAfterAFailedRead(t *testing.T) {
	tree := coldFiles()
	dir, m := mounted(t, tree, Options{Root: "/top", Prefetch: true, NoOpen: true})
	tree.update("/top/d/f99", func(i *client.Info) { i.Length++ }) // its bytes end too early
	if _, err := os.ReadFile(dir + "/d/f99"); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if asked, _ := tree.readSome(t, dir, m, 0, 60); len(asked) > 0 {
		t.Errorf("%d files were prefetched", len(asked))
	}
}

// Of a program that walks a tree, only the first few listings wait for the source.
func TestDirectoriesAreListedAhead(t *testing.T) {
	for _, on := range []bool{true, false} {
		tree := coldFiles()
		for i := range 30 {
			tree.put(fmt.Sprintf("/walk/d%02d/f0", i), []byte("small"))
		}
		dir, m := mounted(t, tree, Options{Prefetch: on, EntryTimeout: time.Minute, AttrTimeout: time.Minute})
		wait.Until(t, "invalidations are pushed", func() bool { return m.Stats().Watched })
		list := func(name string, want int) (listings int64) {
			if entries, err := os.ReadDir(dir + name); err != nil || len(entries) != want {
				t.Fatalf("%s: %d entries, %v", name, len(entries), err)
			}
			tree.readSome(t, dir, m, 0, 0)
			return m.Stats().Lists
		}
		list("/walk", 30)
		want := map[bool][]int64{true: {2, 3, 10, 12, 14, 16}, false: {2, 3, 4, 5, 6, 7}}[on]
		for i := range 30 {
			if i == 6 { // what was listed ahead follows changes
				tree.put("/walk/d06/f1", []byte("new"))
				tree.changed([]string{"/walk/d06/f1"}, false)
				list("/walk/d06", 2)
			} else if got := list(fmt.Sprintf("/walk/d%02d", i), 1); i < len(want) && got != want[i] {
				t.Errorf("prefetch %v: %d listings after %d of the program, want %d", on, got, i+2, want[i])
			}
		}
		if asked, _ := tree.readSome(t, dir, m, 0, 0); len(asked) > 0 {
			t.Errorf("%d files were prefetched", len(asked))
		}
	}
}
