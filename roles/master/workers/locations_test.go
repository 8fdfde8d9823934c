package workers

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

func TestLocationsAgainstAMap(t *testing.T) {
	var table locations
	for id := range int64(5) {
		table.addWorker(id + 1)
	}
	want, r := map[int64][]holder{}, rand.New(rand.NewPCG(1, 2))
	for step := range 40_000 {
		block, slot := wire.BlockID((4000+r.Int64N(200))<<24, r.Int64N(4)), r.IntN(5)
		its := func(h holder) bool { return h.worker == int64(slot+1) }
		if table.remove(block, slot) != slices.ContainsFunc(want[block], its) {
			t.Fatalf("step %d: remove is wrong", step)
		}
		if want[block] = slices.DeleteFunc(want[block], its); r.IntN(4) < step/5000%4 {
			h := holder{int64(slot + 1), 1 + r.Int64N(mostBytes), step%2 == 0, r.Int32N(3)}
			table.add(locationOf(block, slot, h))
			want[block] = append(want[block], h)
		}
		if step%3001 == 0 {
			table.removeAll(slot)
			for b := range want {
				want[b] = slices.DeleteFunc(want[b], its)
			}
		}
		ofFile := maps.Collect(table.ofFile(wire.FileID(block)))
		if !slices.Equal(table.ofBlock(block), want[block]) || !slices.Equal(ofFile[block^1], want[block^1]) {
			t.Fatalf("step %d: %v, want %v and %v", step, ofFile, want[block], want[block^1])
		}
	}
}

func TestMemoryOfALocation(t *testing.T) {
	const files = 300_000
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	c, before := newCrew(t), heap()
	for some := range slices.Chunk(rand.New(rand.NewPCG(1, 2)).Perm(files), 10_000) {
		list, last := &clusterpb.BlockList{}, 0
		for _, n := range some {
			list.Steps, list.Bytes, last = append(list.Steps, int64(n-last)<<24), append(list.Bytes, int64(n+1)), n
		}
		c.Report(NewSession(), &clusterpb.WorkerReport{WorkerId: 1, Lists: []*clusterpb.BlockList{list}}, c.now)
	}
	if each := float64(heap()-before) / files; each > 20 || c.Status(c.now)[0].GetBlocks() != files || c.CachedBytes(testFile)[1] != 8 {
		t.Errorf("%.1f bytes for each block; %v; %v", each, c.Status(c.now), c.CachedBytes(testFile))
	}
}

func TestSubstitutesAreFreedWhenAWorkerIsBack(t *testing.T) {
	c := newCrew(t)
	registers := func(id int64, blocks ...int64) {
		c.says(id, true, blocks...)
		c.Report(c.sessions[id], &clusterpb.WorkerReport{WorkerId: id, Ticket: 1}, c.now)
	}
	registers(1, block(0), 10, block(1), 10, block(2), 10, block(3), 10, block(4), 10)
	registers(2)
	c.says(2, false, block(0), 10) // a replica
	c.leaves(1)
	c.says(2, false, block(1), 10, block(2), 10, block(3), 10)
	c.Report(c.sessions[2], &clusterpb.WorkerReport{WorkerId: 2, Changes: []*clusterpb.BlockChange{{BlockId: block(4), Bytes: 10, Kept: true}}}, c.now)
	registers(1, block(0), 10, block(1), 10, block(2), 5, block(4), 10)
	orders := c.sessions[2].Commands
	if len(orders) != 1 || !slices.Equal((<-orders).GetEvictBlocks(), []int64{block(1)}) || len(c.sessions[1].Commands) != 0 {
		t.Error("not just the substitute of the block that came back whole is freed")
	}
}

// tells has a worker report all that it holds, and say that this is all.
func (c *crew) tells(id int64, blocks ...int64) {
	c.says(id, true, blocks...)
	c.Report(c.sessions[id], &clusterpb.WorkerReport{WorkerId: id, Host: fmt.Sprintf("w%d", id), RpcPort: 9203, Ticket: 1}, c.now)
}

// passes lets time go by in which workers that have a stream report.
func (c *crew) passes(d time.Duration) {
	c.now = c.now.Add(d)
	for id := range c.sessions {
		c.says(id, false)
	}
	c.DropLost(c.now)
}

// fates are those of the three blocks of a file, and of the file.
func (c *crew) fates() string {
	var all []string
	c.mu.Lock()
	for i := range int64(3) {
		all = append(all, map[blockState]string{blockCached: "held", blockOffline: "away", blockLost: "lost"}[c.blockStateLocked(block(i), BlockLength(i, 10, 25), c.now)])
	}
	c.mu.Unlock()
	n := metastore.Inode{ID: testFile, Completed: true, Length: 25, BlockSize: 10}
	index, found := c.FirstLostBlock(&n, c.now)
	if !found {
		return strings.Join(all, " ")
	}
	return fmt.Sprintf("%s: block %d", strings.Join(all, " "), index)
}

func (c *crew) wantFates(when, want string) {
	c.t.Helper()
	if got := c.fates(); got != want {
		c.t.Errorf("%s: %s, want %s", when, got, want)
	}
}

// A block that is only cached is lost when nobody has it and whoever had it has been silent for so long that he is not merely
// being started again. It is not when this master, or a worker, may not have heard of it yet; and if somebody comes back with
// it, it is there again.
func TestFates(t *testing.T) {
	c := newCrew(t)
	c.wantFates("a master that just started", "away away away")
	c.tells(1, block(0), 10, block(1), 10)
	c.tells(2, block(1), 10)
	c.wantFates("not all have told what they hold", "held held away")
	c.tells(2, block(1), 10, block(2), 5)
	c.wantFates("all is there", "held held held")

	c.leaves(1)
	c.wantFates("one is being started again", "away held held")
	c.passes(50 * time.Second)
	c.wantFates("it takes long", "away held held")
	c.passes(20 * time.Second)
	c.wantFates("it takes too long", "lost held held: block 0")
	c.passes(200 * time.Minute)
	c.wantFates("it is forgotten", "lost held held: block 0")
	c.tells(1, block(0), 10, block(1), 10)
	c.wantFates("it is back", "held held held")

	c.tells(2, block(1), 9, block(2), 4)
	c.wantFates("one found some chunks damaged", "held held lost: block 2")
	c.tells(2, block(1), 10)
	c.wantFates("one found its bytes damaged", "held held lost: block 2")
	c.says(3, true)
	c.wantFates("one has not told yet what it holds", "held held away")
	c.tells(3)
	c.wantFates("it holds nothing", "held held lost: block 2")
	c.leaves(3)
	c.wantFates("it is being started again", "held held away")
	c.passes(2 * time.Minute)
	c.wantFates("it is lost, too", "held held lost: block 2")

	for what, n := range map[string]metastore.Inode{
		"persisted":          {Completed: true, Length: 25, BlockSize: 10, Persistence: metastore.Persisted},
		"not complete":       {Length: 25, BlockSize: 10},
		"empty":              {Completed: true, BlockSize: 10},
		"of two blocks":      {Completed: true, Length: 20, BlockSize: 10},
		"a directory":        {Dir: true, Completed: true},
		"without block size": {Completed: true, Length: 25},
	} {
		n.ID = testFile
		if index, found := c.FirstLostBlock(&n, c.now); found {
			t.Errorf("block %d of a file that is %s is lost", index, what)
		}
	}
	absurd := metastore.Inode{ID: testFile, Completed: true, Length: 1<<63 - 1, BlockSize: 1} // a look at each block would never end
	if index, found := c.FirstLostBlock(&absurd, c.now); !found || index != 2 {
		t.Errorf("of an absurd length: block %d, %v", index, found)
	}
}

// A new master waits for other workers, unless there can be none.
func TestFatesWithASoleWorker(t *testing.T) {
	c := newCrew(t)
	c.Sole = true
	c.wantFates("it has not connected", "away away away")
	c.says(1, true, block(0), 10)
	c.wantFates("it has not told all", "held away away")
	c.tells(1, block(0), 10, block(1), 9, block(2), 5)
	c.wantFates("it found a chunk damaged", "held lost held: block 1")
	c.Sole = false
	c.wantFates("others may come", "held away held")
}

// Whoever has a block is told in the order in which to ask, and who had it, too.
func TestWhereabouts(t *testing.T) {
	c := newCrew(t)
	c.tells(1, block(0), 10)
	c.tells(2, block(0), 4)
	c.tells(3, block(0), 7)
	c.leaves(1)
	c.passes(5 * time.Second)
	tell := func() string {
		at := c.Holders(block(0), c.now)
		var lines []string
		for _, h := range at.GetHolders() {
			lines = append(lines, fmt.Sprintf("%s:%d %d bytes live=%v %d ms ago", h.GetHost(), h.GetRpcPort(), h.GetBytes(), h.GetLive(), h.GetLastContactMs()))
		}
		return fmt.Sprintf("%s; lost=%v", strings.Join(lines, ", "), at.GetLost())
	}
	want := "w3:9203 7 bytes live=true 0 ms ago, w2:9203 4 bytes live=true 0 ms ago, w1:9203 10 bytes live=false 5000 ms ago; lost=false"
	if got := tell(); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	c.leaves(2)
	c.leaves(3)
	c.passes(2 * time.Minute)
	if got := tell(); !strings.HasSuffix(got, "lost=true") || strings.Contains(got, "live=true") {
		t.Error(got)
	}
}

// A link has no bytes that anybody could lose.
func TestLinksAreNotLost(t *testing.T) {
	c := newCrew(t)
	c.passes(2 * c.timeout)
	link := metastore.Inode{ID: testFile, Symlink: "file", Completed: true, Length: 4, BlockSize: 10}
	if index, found := c.FirstLostBlock(&link, c.now); found {
		t.Errorf("block %d of a link is lost", index)
	}
	file := link
	file.Symlink = ""
	if _, found := c.FirstLostBlock(&file, c.now); !found {
		t.Error("a file that no worker ever told of is not lost")
	}
}
