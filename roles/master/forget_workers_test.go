package master

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/workers"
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
