package core

import (
	"context"
	"path"
	"sync"

	"goosefs/metastore"
)

// If no worker can take the first block of an ASYNC_THROUGH file, GooseFS's clients send the file to its source instead. From then on it
// is like any file that is written through.

// maxAsyncFiles bounds the memory for files whose writers never complete them.
const maxAsyncFiles = 1 << 16

// asyncFiles holds the ids of the incomplete files that were created with ASYNC_THROUGH in one term. The journal does not tell them from
// cache-only files, so the fallback fails for a file that an earlier leader created. The zero value is empty.
type asyncFiles struct {
	mu           sync.Mutex
	newer, older map[int64]bool
}

func (a *asyncFiles) add(id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.newer == nil || len(a.newer) == maxAsyncFiles {
		a.newer, a.older = map[int64]bool{}, a.newer
	}
	a.newer[id] = true
}

func (a *asyncFiles) remove(id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.newer, id)
	delete(a.older, id)
}

func (a *asyncFiles) has(id int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.newer[id] || a.older[id]
}

// MayFallBack reports whether a path is an incomplete ASYNC_THROUGH file that has not fallen back to its source.
func (co *Core) MayFallBack(r metastore.Resolution) bool {
	t := co.CurrentTerm()
	return t != nil && r.Inode != nil && !r.Inode.Completed && !IsWriteThrough(r) && t.async.has(r.Inode.ID)
}

// FallBackToSource turns a file that may fall back into one that is written through.
func (co *Core) FallBackToSource(ctx context.Context, r metastore.Resolution) error {
	t, err := co.Leads()
	if err != nil {
		return err
	}
	// When its completion is refused, the client takes the source's file for its own and reports success. So a taken name has to fail now.
	if err := t.Writeback.CheckVacant(ctx, r); err != nil {
		return err
	}
	dir, err := co.Store.Resolve(path.Dir(r.Path))
	if err != nil {
		return err
	}
	vacant := r
	vacant.Inode, vacant.Deepest, vacant.DeepestPath = nil, dir.Deepest, dir.DeepestPath
	if err := co.makeParents(ctx, vacant, metastore.CreateFile{Header: co.Header(), Path: r.Path}); err != nil {
		return err
	}
	through := metastore.SetAttribute{Header: co.Header(), Path: r.Path, IfID: r.Inode.ID, Persistence: new(metastore.ToBePersisted)}
	_, err = co.Propose(ctx, through)
	return err
}
