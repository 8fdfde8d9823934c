package workers

import (
	"fmt"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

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
