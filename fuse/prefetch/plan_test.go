package prefetch

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"time"
)

const plenty = 1 << 50

// world is a source, a cache that evicts what was used least recently, and a mount that does at once what its plan says.
type world struct {
	t     *testing.T
	plan  *Plan
	now   time.Time
	room  int64
	files []File           // by id
	dirOf []string         // by id
	in    map[string][]int // ids, by directory
	dirs  map[string][]string

	used  map[int64]int // when, of the cached files
	uses  []int64       // ids, by when
	gone  int           // of uses: before it all are evicted, or used again
	bytes int64

	misses, fetches, listings, listed int
	readBytes, fetchedBytes           int64
}

func newWorld(t *testing.T, room int64) *world {
	return &world{t: t, plan: New(1 << 20), now: time.Unix(1e9, 0), room: room, in: map[string][]int{}, dirs: map[string][]string{}, used: map[int64]int{}}
}

// add makes a tree with so many entries on each level, and returns its files in order.
func (w *world) add(dir string, size func() int64, levels ...int) (ids []int) {
	for at := dir; at != ""; {
		up, name := path.Split(at)
		at = path.Clean("/" + up)[1:]
		if i, found := slices.BinarySearch(w.dirs[at], name); !found {
			w.dirs[at] = slices.Insert(w.dirs[at], i, name)
		}
	}
	for i := range levels[0] {
		if len(levels) > 1 {
			ids = append(ids, w.add(path.Join(dir, fmt.Sprintf("%05d", i)), size, levels[1:]...)...)
			continue
		}
		id := len(w.files)
		w.files, w.dirOf = append(w.files, File{ID: int64(id), Size: size()}), append(w.dirOf, dir)
		w.in[dir], ids = append(w.in[dir], id), append(ids, id)
	}
	return ids
}

const image = 100 << 10

func images() int64 { return image }

func (w *world) file(id int) File {
	f := w.files[id]
	f.Cached = w.used[f.ID] > 0
	return f
}

// touch caches a file, with the default watermarks.
func (w *world) touch(f File) {
	if w.used[f.ID] == 0 {
		w.fetches++
		w.fetchedBytes += f.Size
		w.bytes += f.Size
	}
	w.uses = append(w.uses, f.ID)
	w.used[f.ID] = len(w.uses)
	if w.bytes <= w.room/100*95 {
		return
	}
	for w.bytes > w.room/10*7 {
		id := w.uses[w.gone]
		if w.gone++; w.used[id] == w.gone {
			w.bytes -= w.files[id].Size
			delete(w.used, id)
		}
	}
}

// read reads files, eight at a time.
func (w *world) read(ids []int) {
	for some := range slices.Chunk(ids, 8) {
		for _, id := range some {
			f := w.file(id)
			if w.readBytes += f.Size; !f.Cached {
				w.misses++
			}
			w.plan.Read(w.now, w.dirOf[id], f)
			w.touch(f)
		}
		w.obey()
	}
}

func (w *world) obey() {
	for w.plan.Pending() {
		fetch, list := w.plan.Next(64, w.room)
		if len(fetch) > 64 || len(list) > listsAtOnce {
			w.t.Fatalf("%d files and %d listings at once", len(fetch), len(list))
		}
		for _, f := range fetch {
			w.touch(f)
		}
		for _, l := range list {
			w.list(l)
		}
	}
}

func (w *world) list(l Listing) {
	w.listings++
	n := len(w.in[l.Path]) + len(w.dirs[l.Path])
	if w.listed += min(n, l.Most); n > l.Most {
		w.plan.NotListed(l)
		return
	}
	var files []File
	for _, id := range w.in[l.Path] {
		files = append(files, w.file(id))
	}
	w.plan.Listed(l, files, w.dirs[l.Path])
}

func shuffled(seed uint64, ids []int) []int {
	ids = slices.Clone(ids)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}

// each runs a test for trees of many shapes, read in many orders.
func each(t *testing.T, test func(t *testing.T, levels []int, order string, arrange func([]int) []int)) {
	for _, levels := range [][]int{{6000}, {60, 100}, {3, 2000}, {600, 10}, {10, 10, 10, 6}, {300, 1, 1, 20}, {6000, 1}} {
		for order, arrange := range map[string]func([]int) []int{
			"in order":        func(ids []int) []int { return ids },
			"from the middle": func(ids []int) []int { return slices.Concat(ids[len(ids)/2:], ids[:len(ids)/2]) },
			"at random":       func(ids []int) []int { return shuffled(1, ids) },
			"backwards":       func(ids []int) []int { ids = slices.Clone(ids); slices.Reverse(ids); return ids },
			"in four parts": func(ids []int) (mixed []int) {
				for i := range ids {
					mixed = append(mixed, ids[i%4*len(ids)/4+i/4])
				}
				return mixed
			},
		} {
			t.Run(fmt.Sprint(levels, order), func(t *testing.T) { test(t, levels, order, arrange) })
		}
	}
}

func TestTreeIsFetchedAhead(t *testing.T) {
	each(t, func(t *testing.T, levels []int, order string, arrange func([]int) []int) {
		w := newWorld(t, plenty)
		ids := w.add("data/train", images, levels...)
		w.add("data/other", images, 10, 100)
		w.read(arrange(ids))
		most := len(ids)/5 + 2*beginAfter
		switch {
		case levels[len(levels)-1] == 1: // half of what is earned pays for listings
			most = len(ids) / 2
		case order == "backwards": // which directory comes next is guessed wrong
			most = len(ids) / 2
		case order == "in order":
			most = len(ids) / 25
		}
		if w.misses > most || w.fetches != len(ids) {
			t.Errorf("of %d files %d were not there in time, want at most %d; %d were fetched", len(ids), w.misses, most, w.fetches)
		}
		if got := w.plan.Counts(); got != (Counts{Used: int64(len(ids) - w.misses)}) {
			t.Errorf("%+v after %d misses", got, w.misses)
		}
	})
}

// At any moment at most five times as much is fetched as was read, in requests and in bytes: 5 % of a tree for 1 %.
func TestWasteIsBounded(t *testing.T) {
	each(t, func(t *testing.T, levels []int, _ string, arrange func([]int) []int) {
		w, r := newWorld(t, plenty), rand.New(rand.NewPCG(2, 0))
		ids := arrange(w.add("data", func() int64 { return 1 + r.Int64N(Largest>>r.IntN(12)) }, levels...))
		for i, id := range ids[:len(ids)/4] {
			w.read([]int{id})
			if w.fetches+w.listings > 5*(i+1) || w.fetchedBytes > 5*w.readBytes {
				t.Fatalf("%d files of %d bytes were read; %d of %d bytes were fetched, with %d listings", i+1, w.readBytes, w.fetches, w.fetchedBytes, w.listings)
			}
		}
	})
}

func TestWhatEarnsNothing(t *testing.T) {
	for name, do := range map[string]func(w *world, ids []int){
		"a few files": func(w *world, ids []int) { w.read(ids[:beginAfter]) },
		"the same files again": func(w *world, ids []int) {
			for range 100 {
				clear(w.used)
				w.read(ids[:10])
			}
		},
		"cached files": func(w *world, ids []int) {
			for _, id := range ids[:500] {
				w.touch(w.files[id])
			}
			w.read(ids[:500])
		},
		"a few now and then": func(w *world, ids []int) {
			for some := range slices.Chunk(ids, 10) {
				w.read(some)
				w.now = w.now.Add(idleAfter)
			}
		},
	} {
		w := newWorld(t, plenty)
		do(w, w.add("data", images, 1000))
		if w.listings > 0 {
			t.Errorf("%s: %d listings", name, w.listings)
		}
	}
}

func TestStrayReadsDoNotWidenTheTree(t *testing.T) {
	w := newWorld(t, plenty)
	ids, code := w.add("data/train", images, 20, 100), w.add("code", images, 3)
	w.add("data/other", images, 20, 100)
	w.add("more", images, 20, 100)
	w.read(shuffled(3, slices.Concat(ids, code)))
	if vain := w.fetches - len(ids) - len(code); vain > gain*len(code) {
		t.Errorf("%d files were fetched in vain", vain)
	}
}

func TestTreesThatAreReadOneAfterTheOther(t *testing.T) {
	for _, inOrder := range []bool{false, true} {
		w := newWorld(t, plenty)
		a, b := w.add("a", images, 20, 100), w.add("b", images, 20, 100)
		w.add("c", images, 20, 100)
		most := guessMost/image + 2*gain
		if !inOrder {
			a, b, most = shuffled(6, a), shuffled(7, b), gain
		}
		if w.read(slices.Concat(a, b)); w.fetches > len(a)+len(b)+most {
			t.Errorf("in order %v: %d files of the next tree were fetched", inOrder, w.fetches-len(a)-len(b))
		}
	}
}

// Without prefetch each file is fetched once in the first pass.
func TestTreeLargerThanTheCache(t *testing.T) {
	each(t, func(t *testing.T, levels []int, order string, arrange func([]int) []int) {
		for _, tenths := range []int64{2, 8} {
			w := newWorld(t, 6000*image/10*tenths)
			ids := w.add("data", images, levels...)
			w.read(arrange(ids))
			if w.fetches > len(ids)*105/100 {
				t.Errorf("with a cache of %d0 %%, %d fetches for %d files", tenths, w.fetches, len(ids))
			}
			if order == "in order" && levels[len(levels)-1] > 1 && w.misses > len(ids)/10 {
				t.Errorf("with a cache of %d0 %%, %d of %d files were not there in time", tenths, w.misses, len(ids))
			}
		}
	})
}

func TestLongDirectoryIsListedWhenItPays(t *testing.T) {
	w := newWorld(t, plenty)
	ids := shuffled(4, w.add("data", images, 200_000))
	for n := 10; n <= 500; n += 10 {
		w.read(ids[n-10 : n])
		if w.listed > 2*listPerRead*(n+gain) {
			t.Fatalf("%d entries were listed for %d reads", w.listed, n)
		}
	}
	if w.fetches < 600 {
		t.Errorf("%d files were fetched after 500 reads", w.fetches)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	each(t, func(t *testing.T, levels []int, _ string, arrange func([]int) []int) {
		w := newWorld(t, plenty)
		w.plan = New(2000)
		for some := range slices.Chunk(arrange(w.add("data", images, levels...)), 8) {
			if w.read(some); w.plan.entries > 2000 {
				t.Fatalf("%d entries are remembered", w.plan.entries)
			}
		}
	})
}

// Also with listings under way, and whatever was forgotten before.
func TestAllIsForgotten(t *testing.T) {
	each(t, func(t *testing.T, levels []int, order string, arrange func([]int) []int) {
		w := newWorld(t, plenty)
		ids, late := arrange(w.add("data", images, levels...)), w.add("late", images, 100)
		for some := range slices.Chunk(ids[:600], 50) {
			w.read(some)
			w.now = w.now.Add(idleAfter / 3)
		}
		for _, id := range late[:40] {
			w.plan.Read(w.now, "late", w.file(id))
		}
		_, list := w.plan.Next(64, plenty)
		w.plan.Expire(w.now.Add(idleAfter))
		for _, l := range list {
			w.list(l)
		}
		w.obey()
		p, c := w.plan, w.plan.Counts()
		if len(list) == 0 || !p.Empty() || p.unread != 0 || p.ahead != 0 || p.guessed != 0 || p.parked != 0 || p.listings != 0 {
			t.Errorf("after %d listings there is left %+v", len(list), p)
		}
		if c.Vain == 0 && order == "at random" || c.VainBytes != c.Vain*image || c.Used+c.Vain != int64(w.fetches-w.misses) {
			t.Errorf("%+v of %d files that were fetched ahead", c, w.fetches-w.misses)
		}
	})
}

func TestCancel(t *testing.T) {
	w := newWorld(t, plenty)
	for _, id := range w.add("data", images, 100)[:40] {
		w.plan.Read(w.now, "data", w.file(id))
	}
	_, list := w.plan.Next(64, plenty)
	w.plan.Cancel()
	w.list(list[0])
	if w.obey(); w.fetches > 0 {
		t.Errorf("%d files were fetched", w.fetches)
	}
}

// From a distant source an epoch has few misses, and a sample costs no more than from a near one.
func TestDistantSource(t *testing.T) {
	for latency, misses := range map[time.Duration]int{20 * time.Millisecond: 700, 200 * time.Millisecond: 250} {
		for _, levels := range [][]int{{6000}, {60, 100}, {3, 2000}, {6, 10, 100}} {
			w := newWorld(t, 2<<30)
			ids := shuffled(1, w.add("data", images, levels...))
			w.read(ids[:8])
			w.plan.Waited(latency)
			near := newWorld(t, 2<<30)
			near.read(shuffled(1, near.add("data", images, levels...))[:60])
			if w.read(ids[8:60]); w.fetches > min(3*60, near.fetches*11/10) {
				t.Errorf("%v: %d files were fetched for a sample of 60, and %d from a near source", levels, w.fetches, near.fetches)
			}
			if w.read(ids[60:]); w.misses > misses || w.fetches != len(ids) {
				t.Errorf("%v: %d misses, %d fetches", levels, w.misses, w.fetches)
			}
		}
	}
}
