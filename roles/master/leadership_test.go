package master

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/workers"
	"goosefs/roles/master/writeback"
)

// reportBlocks has a worker report that it holds 10 bytes of each block, on a stream of its own.
func reportBlocks(r *workers.Registry, now time.Time, id int64, blocks ...int64) *workers.Session {
	in := &clusterpb.WorkerReport{WorkerId: id, Host: fmt.Sprintf("w%d", id), RpcPort: 9203, Reset_: true}
	for _, block := range blocks {
		in.Changes = append(in.Changes, &clusterpb.BlockChange{BlockId: block, Bytes: 10})
	}
	on := workers.NewSession()
	r.Report(on, in, now)
	return on
}

// A worker that is gone for good is listed until nobody misses a file that only it had.
func TestForgetWorkers(t *testing.T) {
	store, err := metastore.Open(t.TempDir(), metastore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	file := func(index uint64, path string, state metastore.Persistence) int64 {
		t.Helper()
		store.Apply(index, [][]byte{
			metastore.CreateFile{Path: path, BlockSize: 10}.Encode(),
			metastore.CompleteFile{Path: path, Length: 10, Persistence: state}.Encode(),
		})
		r, err := store.Resolve(path)
		if err != nil || r.Inode == nil {
			t.Fatalf("%s: %v", path, err)
		}
		return wire.BlockID(r.Inode.ID, 0)
	}
	cached, persisted := file(2, "/cached", metastore.NotPersisted), file(4, "/persisted", metastore.Persisted)
	now := time.Now()
	registry := workers.New(time.Minute, 100, now)
	co := &core.Core{Workers: registry, Store: store, Log: slog.New(slog.DiscardHandler)}
	registry.CloseSession(reportBlocks(registry, now, 1, cached, persisted))
	registry.CloseSession(reportBlocks(registry, now, 2, persisted))
	now = now.Add(101 * time.Minute)
	forgetWorkers(co, now)
	if left := registry.Status(now); len(left) != 1 || left[0].GetHost() != "w1" {
		t.Errorf("listed: %v", left)
	}
	store.Apply(5, [][]byte{metastore.Delete{Path: "/cached"}.Encode()})
	forgetWorkers(co, now)
	if left := registry.Status(now); len(left) != 0 {
		t.Errorf("listed when nobody misses a file: %v", left)
	}
}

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
