package workers

import (
	"fmt"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// on has workers report that they are on a host.
func (c *crew) on(node string, ids ...int64) {
	for _, id := range ids {
		c.says(id, false)
		c.Report(c.sessions[id], &clusterpb.WorkerReport{
			WorkerId: id, Host: fmt.Sprintf("w%d", id), RpcPort: 9203, Node: node, Tiers: []*clusterpb.TierUsage{{Alias: "SSD", Quota: 100, High: 1, Room: new(int64(100))}},
		}, c.now)
	}
}

// Whatever comes to a host of several workers comes to one of them, and each has its part of the files.
func TestOneWorkerOfAHostGetsAFile(t *testing.T) {
	c := newCrew(t)
	c.on("a", 1, 2, 3)
	c.on("b", 4)
	files := make(map[string]int)
	spread := 0
	for file := range int64(200) {
		id := file<<24 | wire.BlockMask
		first := ""
		blocks, _ := c.Locate(id, 50, 5, 5)
		for _, at := range blocks {
			if at[0].Host == "w4" {
				continue
			}
			if first == "" {
				first = at[0].Host
				files[first]++
			}
			if at[0].Host != first {
				t.Fatalf("file %d is at %s and %s", file, first, at[0].Host)
			}
		}
		blocks, _ = c.Locate(id, 51, 5, 5) // more than half of what a worker can hold
		hosts := make(map[string]bool)
		for _, at := range blocks {
			hosts[at[0].Host] = true
		}
		if len(hosts) > 2 {
			spread++
		}
	}
	if files["w1"] < 30 || files["w2"] < 30 || files["w3"] < 30 {
		t.Errorf("files by worker: %v", files)
	}
	if spread < 150 {
		t.Errorf("%d of 200 large files are spread over the host's workers", spread)
	}
	// Replicas go to other workers all the same.
	for _, r := range c.PlanLoad(testFile, 50, 5, 5, 100, 4) {
		if len(r.Workers) != 4 {
			t.Errorf("loaded by %v", r.Workers)
		}
	}
}

// A near copy is told last, and is no replica.
func TestNearCopiesAreNoReplicas(t *testing.T) {
	c := newCrew(t)
	c.on("a", 1)
	c.on("b", 2)
	near := func(id int64, block, bytes int64) {
		c.Report(c.sessions[id], &clusterpb.WorkerReport{
			WorkerId: id, Host: fmt.Sprintf("w%d", id), RpcPort: 9203, Changes: []*clusterpb.BlockChange{{BlockId: block, Bytes: bytes, Near: true}},
		}, c.now)
	}
	for _, holder := range []int64{1, 2} {
		other := 3 - holder
		c.says(other, true)
		c.says(holder, true, block(0), 4)
		near(holder, block(1), 0)
		near(other, block(0), 10)
		blocks, cached := c.Locate(testFile, 10, 10, 10)
		last := len(blocks[0]) - 1
		if cached != 4 || blocks[0][0].Worker != holder || blocks[0][0].Near || !blocks[0][last].Near {
			t.Errorf("%d bytes at %+v", cached, blocks[0])
		}
		if o := c.Owners(testFile, 10, 10, 10); len(o) != 1 || o[0].WorkerId != holder || o[0].End != 1 {
			t.Errorf("owned by %v", o)
		}
		if held := c.CachedBytes(testFile); held[other] != 0 || held[holder] != 4 {
			t.Errorf("held: %v", held)
		}
		if plan := c.PlanLoad(testFile, 10, 10, 10, 100, 2); len(plan) != 1 || len(plan[0].Workers) != 2 {
			t.Errorf("to load: %v", plan)
		}
		if h := c.Holders(block(0), c.now).GetHolders(); len(h) != 2 || !h[0].GetNear() || h[1].GetNear() {
			t.Errorf("holders: %v", h)
		}
	}
}

// sized is a registry whose workers report their tiers.
type sized struct {
	*Registry
	node     string // of all workers; empty: each has a host of its own
	sessions map[int64]*Session
}

func newSized(node string) sized {
	return sized{New(time.Minute, 1000, time.Time{}), node, map[int64]*Session{}}
}

func (s sized) report(id, quota, room int64, changes ...*clusterpb.BlockChange) {
	if s.sessions[id] == nil {
		s.sessions[id] = NewSession()
	}
	s.Report(s.sessions[id], &clusterpb.WorkerReport{
		WorkerId: id, Host: fmt.Sprint("w", id), Node: s.node, Changes: changes,
		Tiers: []*clusterpb.TierUsage{{Alias: "MEM", Room: new(int64(0))}, {Alias: "HDD", Quota: quota, Room: &room, High: 0.5}},
	}, time.Time{})
}

func fileNumber(i int64) int64 { return i<<24 | wire.BlockMask }

// owned counts the files of 1000 that each worker is asked for first.
func (s sized) owned() map[int64]int {
	counts := map[int64]int{}
	for i := range int64(1000) {
		blocks, _ := s.Locate(fileNumber(i+1), 10, 10, 10)
		counts[blocks[0][0].Worker]++
	}
	return counts
}

func TestWorkersGetFilesByTheirSize(t *testing.T) {
	const gb = 1 << 30
	for _, node := range []string{"", "one host"} {
		s := newSized(node)
		s.report(11, gb, gb)
		s.report(22, 9*gb, 9*gb)
		s.report(33, 0, 0) // its disk has failed
		if n := s.owned(); n[11] < 60 || n[11] > 140 || n[33] > 0 {
			t.Errorf("%q: 1, 9 and 0 GB get %v", node, n)
		}
		s.report(11, 9*gb, 9*gb)
		if n := s.owned(); n[11] < 430 || n[11] > 570 {
			t.Errorf("%q: resized, they get %v", node, n)
		}
		s.report(22, 9*gb, 4096, &clusterpb.BlockChange{BlockId: wire.BlockID(fileNumber(1), 0), Bytes: 10, Tier: 1})
		if n := s.owned(); n[11] != 999 || n[22] != 1 {
			t.Errorf("%q: the second is full and has one file: %v", node, n)
		}
		if blocks, _ := s.Locate(fileNumber(1), 10, 10, 10); blocks[0][0].Medium != "HDD" {
			t.Errorf("%q: that is in %+v", node, blocks[0][0])
		}
		s.report(11, 9*gb, 0)
		if n := s.owned(); n[11] < 430 || n[22] < 430 {
			t.Errorf("%q: all are full: %v", node, n)
		}
	}
}

// A load gives no worker more than it can hold while another has room, and knows what each has of its files.
func TestLoadFillsAllWorkers(t *testing.T) {
	const mb = 1 << 20
	s := newSized("")
	s.report(11, 21*mb, mb*20, &clusterpb.BlockChange{BlockId: wire.BlockID(fileNumber(1), 0), Bytes: mb})
	s.report(22, 21*mb, mb*20)
	s.report(33, 61*mb, mb*60)
	var tally Tally
	given := map[int64]int{}
	for i := range int64(50) {
		for _, r := range s.PlanLoadWithin(&tally, fileNumber(i+1), mb, mb, mb, mb, 1) {
			given[r.Workers[0]]++
		}
	}
	if held := tally.TakeHeld(11); given[11] != 9 || given[22] != 10 || given[33] != 30 || len(held) != 1 || len(tally.TakeHeld(11)) > 0 {
		t.Errorf("given are %v, held %v", given, held)
	}
	if got := s.LoadCapacityOn(nil); got != 103*mb/2 {
		t.Errorf("the capacity is %d", got)
	}
}
