package master

import (
	"context"
	"fmt"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
)

// freeBatch is how many files workers drop before more are looked for: a tree may have more than a master can hold.
const freeBatch = 50_000

// Free drops the cached bytes of a path on all workers. What the caller may not free stays, and the call fails when the rest is done.
func (s *fileService) Free(ctx context.Context, req *pb.FreePRequest) (*pb.FreePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Store.Resolve(req.GetPath())
	if err != nil {
		return nil, err
	}
	if r.Inode == nil {
		return nil, r.Absent("free")
	}
	if r.Inode.Children > 0 && !req.GetOptions().GetRecursive() {
		return nil, &metastore.Error{
			Text: "Cannot free directory " + r.Path + " which is not empty. Please set the \"recursive\" flag of free operation to true.",
			Err:  metastore.PathError("free", r.Path, syscall.ENOTEMPTY),
		}
	}
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.Ctx, cancel)()
	var kept refusals
	err = inBatches(freeBatch, func(add func(id int64) error) error { return s.eachFreeable(ctx, *r.Inode, r.Path, &kept, add) },
		func(files []int64) error { return s.core.Workers.FreeAndWait(ctx, r.Path, files) })
	if err != nil && t.Ctx.Err() != nil {
		err = s.core.NotLeader() // the next leader has to wait for workers that this one does not hear of
	}
	if err == nil {
		err = kept.errorOf(r.Path)
	}
	return &pb.FreePResponse{}, err
}

// refusals counts the files and directories that a caller may not free.
type refusals struct {
	count int
	first error
}

// note reports whether err is a refusal, which it counts.
func (r *refusals) note(err error) bool {
	if err == nil {
		return false
	}
	if r.count++; r.first == nil {
		r.first = err
	}
	return true
}

func (r *refusals) errorOf(p string) error {
	if r.count <= 1 {
		return r.first
	}
	text := fmt.Sprintf("%v; %d files and directories of %s were not freed", r.first, r.count, p)
	return &metastore.Error{Text: text, Err: metastore.PathError("free", p, metastore.ErrnoOf(r.first))}
}

// inBatches calls do with what find adds, so many at a time.
func inBatches(size int, find func(add func(id int64) error) error, do func(batch []int64) error) error {
	var batch []int64
	err := find(func(id int64) error {
		if batch = append(batch, id); len(batch) < size {
			return nil
		}
		full := batch
		batch = nil // workers may still be told of the old one
		return do(full)
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return do(batch)
}

// eachFreeable calls do with the files at and below n that the caller may free, and that lose nothing when their blocks go. An
// unpersisted file that was named itself is refused; those below a directory are passed over.
func (s *fileService) eachFreeable(ctx context.Context, n metastore.Inode, p string, kept *refusals, do func(id int64) error) error {
	if !n.Dir {
		if n.Persistence != metastore.Persisted {
			return &metastore.Error{Text: "Cannot free file " + p + " which is not persisted", Err: metastore.PathError("free", p, syscall.EBUSY)}
		}
		if kept.note(s.core.Rights.Check(ctx, access.Free, p)) || s.core.Settings.PinnedElsewhere(&n, p) {
			return nil
		}
		return do(n.ContentID())
	}
	if kept.note(s.core.Rights.Check(ctx, access.List, p)) {
		return nil
	}
	for after := ""; ; {
		children, err := s.core.Store.List(n.ID, after, core.ListPage)
		if metastore.IsGone(err) || err == nil && len(children) == 0 {
			return nil
		}
		if err != nil {
			return err
		}
		for _, c := range children {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if c.Dir || c.Persistence == metastore.Persisted {
				if err := s.eachFreeable(ctx, c, metastore.ChildPath(p, c.Name), kept, do); err != nil {
					return err
				}
			}
		}
		after = children[len(children)-1].Name
	}
}

// RemoveBlocks drops blocks of a file whose writing is given up; the file stays, and is not complete. Blocks that nobody
// has are no mistake. Those of a complete file that is nowhere else are refused: remove the file.
func (s *fileService) RemoveBlocks(ctx context.Context, req *pb.RemoveBlocksPRequest) (*pb.RemoveBlocksPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	if err := s.retire(ctx, req.GetBlockIds()); err != nil { // first, so that nobody publishes them after the following checks
		return nil, err
	}
	for _, block := range req.GetBlockIds() {
		if block <= 0 {
			return nil, metastore.PathError("remove", fmt.Sprint("block ", block), syscall.EINVAL)
		}
		n, p, err := s.core.Store.Get(wire.FileID(block))
		if metastore.ErrnoOf(err) == syscall.ENOENT && stillNeeded(s.core, wire.FileID(block)) {
			return nil, &metastore.Error{Text: fmt.Sprintf("Cannot remove block %d: a file still needs it", block), Err: metastore.PathError("remove", fmt.Sprint("block ", block), syscall.EBUSY)}
		}
		if metastore.ErrnoOf(err) == syscall.ENOENT {
			continue
		}
		if err != nil {
			return nil, err
		}
		if n.Completed && n.Persistence != metastore.Persisted {
			return nil, &metastore.Error{
				Text: fmt.Sprintf("Cannot remove block %d: it belongs to %s, which is complete and stored only in the cache", block, p),
				Err:  metastore.PathError("remove", p, syscall.EBUSY),
			}
		}
	}
	err := s.core.Workers.RunOnAll(ctx, &clusterpb.WorkerOrders{FreeBlocks: req.GetBlockIds()})
	return &pb.RemoveBlocksPResponse{}, err
}

// retire ends the reservations of the ids of some blocks. Otherwise a worker that is away would keep its share for a day.
func (s *fileService) retire(ctx context.Context, blocks []int64) error {
	for _, block := range blocks {
		if id := wire.FileID(block); block > 0 && s.core.Store.Reserved(id) {
			if _, err := s.core.ProposeReserved(ctx, metastore.RetireID{Header: s.core.Header(), ID: id}); err != nil {
				return err
			}
		}
	}
	return nil
}
