package master

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/workers"
	"goosefs/roles/master/writeback"
)

// A follower learns from the commands which cached files are gone, and so need not look at the others when it leads.
func TestOrphansAreKnownWithoutAWalk(t *testing.T) {
	co := newCore(t, Options{})
	var o orphans
	machine := notingRemovals{co.Store, co.Store, &o}
	apply := func(c writeback.Command) int64 {
		return machine.Apply(co.Store.LastApplied()+1, [][]byte{c.Encode()})[0].(*metastore.Result).Inode.ID
	}
	var files []int64
	var sessions []*workers.Session
	for i := range 3 {
		files, sessions = append(files, apply(metastore.CreateFile{Path: fmt.Sprint("/", i)})), append(sessions, workers.NewSession())
		co.Workers.Report(sessions[i], &clusterpb.WorkerReport{WorkerId: int64(i + 1), Host: fmt.Sprint(i), Changes: []*clusterpb.BlockChange{{BlockId: wire.BlockID(files[i], 0), Bytes: 1}}}, time.Now())
	}
	apply(metastore.Delete{Path: "/1"})
	co.Workers.FreeOnHolders(o.prune(co))
	for i, s := range sessions {
		if len(s.Commands) != i%2 {
			t.Errorf("worker %d has got %d orders", i, len(s.Commands))
		}
	}
	if o.files, o.incomplete = nil, true; !slices.Equal(o.prune(co), files[1:2]) {
		t.Errorf("after an image: %v", o.files)
	}
	co.Workers.Report(sessions[1], &clusterpb.WorkerReport{WorkerId: 2, Reset_: true}, time.Now())
	if left := o.prune(co); len(left) > 0 {
		t.Errorf("no worker holds %v", left)
	}
}
