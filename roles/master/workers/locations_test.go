package workers

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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
