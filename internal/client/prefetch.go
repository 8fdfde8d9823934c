package client

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
)

// PrefetchWorker is the id of the worker to ask for a file with [FS.Prefetch]. It is false if this client's reads of the file are not
// cached, if the file is not one plain block, or if only small parts of its neighbors were read.
func (f *FS) PrefetchWorker(info Info) (worker int64, ok bool) {
	x := File{fs: f, info: info}
	if !x.cached() || info.Patched || len(info.Blocks) != 1 || len(info.Blocks[0].Locations) == 0 || f.readers.TakesParts(path.Dir(info.Path), info.Length) {
		return 0, false
	}
	block := x.reroute(info.Blocks[0])
	return block.Locations[0].WorkerID, !x.detoured(block)
}

// Prefetch has a worker cache small files, given by their ids, with what readers leave of their source. It returns when that is
// over. It is a hint: the worker skips files that are gone or too large, and no other worker is tried.
func (f *FS) Prefetch(ctx context.Context, worker int64, files []int64) error {
	what := fmt.Sprint("files on worker ", worker)
	live := f.workers.list(ctx)
	i := slices.IndexFunc(live, func(l Location) bool { return l.WorkerID == worker })
	if i < 0 {
		f.workers.expireList()
	}
	if i < 0 || f.workers.failedLately(live[i]) {
		return &fs.PathError{Op: "prefetch", Path: what, Err: syscall.EHOSTDOWN}
	}
	conn, err := f.workers.conn(live[i])
	if err != nil {
		return err
	}
	ctx = history.Pin(ctx, f.binding.Name().Cluster())
	for some := range slices.Chunk(files, wire.MaxPrefetch) {
		if _, err := clusterpb.NewPrefetchClient(conn).PrefetchFiles(ctx, &clusterpb.FileIDs{Ids: some}); err != nil {
			return wire.FromStatus("prefetch", what, err)
		}
	}
	return nil
}

// FindSources is [FS.Source] for many files. It leaves out those that are gone or not persisted.
func (f *FS) FindSources(ctx context.Context, files []int64) ([]*clusterpb.FileSource, error) {
	found, err := clusterpb.NewFileSourcesClient(f.toLeader("source", fmt.Sprint(len(files), " files"))).FindSources(ctx, &clusterpb.FileIDs{Ids: files})
	return found.GetSources(), err
}
