package workers

import (
	"slices"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

func TestChooseTakers(t *testing.T) {
	a, a2, b := &worker{id: 1, host: "a"}, &worker{id: 2, host: "a"}, &worker{id: 3, host: "b"}
	leaves := &worker{id: 5, host: "d", departure: &clusterpb.Departure{}}
	all := []*worker{a, a2, b, leaves, {id: 6, host: "e", silent: true}}
	for _, w := range all {
		w.session = NewSession()
	}
	if got := chooseTakers(1, []*worker{a}, all, 5, 0); !slices.Equal(got, []*worker{b}) {
		t.Errorf("only one on another host can take it: %v", got)
	}
	if got := chooseTakers(1, []*worker{leaves}, all, 2, 0); len(got) != 2 || !slices.Contains(got, b) {
		t.Errorf("a worker that leaves does not count: %v", got)
	}
	first, second := chooseTakers(1, []*worker{b}, all, 2, 0), chooseTakers(1, []*worker{b}, all, 2, 1)
	if len(first) != 1 || len(second) != 1 || first[0] == second[0] {
		t.Errorf("the next round should ask the other: %v, %v", first, second)
	}
}

func TestRestoreCopies(t *testing.T) {
	c := newCrew(t)
	c.says(1, true, block(0), 10, block(1), 10, block(2), 4)
	c.says(2, true, block(0), 10, block(1), 9)
	files := []Unpersisted{{ID: testFile, Length: 25, BlockSize: 10}}
	if n := c.RestoreCopies(files, 1, 0); n != 0 {
		t.Errorf("%d orders for one copy", n)
	}
	if n := c.RestoreCopies(files, 2, 0); n != 1 {
		t.Fatalf("%d orders; one block has two copies, and one has none that is whole", n)
	}
	if take := (<-c.sessions[2].Commands).GetTake()[0]; take.GetBlockId() != block(1) || take.GetLength() != 10 {
		t.Error(take)
	}
}

// A host that lost power has ended no stream. Its copies stop counting when it is back with empty disks.
func TestCopiesOfAReplacedWorker(t *testing.T) {
	r, files := New(time.Hour, 8, time.Now()), []Unpersisted{{ID: wire.FileID(1 << 30), Length: 5, BlockSize: 8}}
	report := func(id int64, host string, changes ...*clusterpb.BlockChange) {
		r.Report(NewSession(), &clusterpb.WorkerReport{WorkerId: id, Host: host, Changes: changes}, time.Now())
	}
	held := &clusterpb.BlockChange{BlockId: wire.BlockID(files[0].ID, 0), Bytes: 5, Kept: true}
	report(1, "a", held)
	if short := r.Underreplicated(files, 2); len(short) != 0 {
		t.Error("there is no host for a second copy")
	}
	report(2, "b", held)
	if short := r.Underreplicated(files, 2); len(short) != 0 {
		t.Error("two hosts have it")
	}
	report(3, "b")
	if short := r.Underreplicated(files, 2); len(short) != 1 || r.RestoreCopies(short, 2, 0) != 1 {
		t.Error("the lost copy still counts")
	}
}
