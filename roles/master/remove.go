package master

import (
	"cmp"
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire"
	"goosefs/wire/pb"
)

// Remove removes a path and its blocks, and has the under file system follow unless told not to. Of a directory all that is below it
// is looked up first: only what the namespace knows is removed there, unless the caller says unchecked.
func (s *fileService) Remove(ctx context.Context, req *pb.DeletePRequest) (*pb.DeletePResponse, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	err := s.remove(ctx, metastore.Delete{
		Header: s.head(o.GetCommonOptions()), Path: req.GetPath(), Recursive: o.GetRecursive(), GoosefsOnly: o.GetGoosefsOnly(),
		Unchecked: o.GetUnchecked() && !o.GetGoosefsOnly(),
	})
	if errnoOf(err) == syscall.ESTALE { // at which a kernel looks the name up again, and removes the other program's version
		err = &metastore.Error{Text: err.Error(), Err: pathErr("delete", req.GetPath(), syscall.EBUSY)}
	}
	return &pb.DeletePResponse{}, err
}

func (s *fileService) remove(ctx context.Context, c metastore.Delete) error {
	if !c.GoosefsOnly && !s.retryCache.applied(c.OpID, s.now()) {
		r, err := s.metadata.Stat(ctx, c.Path, metasync.AnyAge)
		if err == nil && s.removable(r) {
			err = s.metadata.SyncTree(ctx, r, c.Recursive)
		}
		if err != nil {
			return err
		}
	}
	err := s.delete(ctx, c, s.waitsForStore(ctx, c.Path))
	switch {
	case err == nil:
		s.settings.follow(ctx, c.Path, "")
		wire.TellChangeTime(ctx, c.Time)
	case errnoOf(err) == syscall.ESTALE:
		s.lookAgain(ctx, c.Path) // so that the caller can see what is there, and remove that
	}
	return err
}

// delete applies the command, and drops what the under file system has of a file that was being written through.
func (m *Master) delete(ctx context.Context, c metastore.Delete, wait bool) error {
	was, err := m.store.Resolve(c.Path)
	if err != nil {
		return err
	}
	var done func()
	c.Retention, done = m.protect(ctx, c.Path, c.Recursive)
	defer done()
	if c.Recursive && was.Inode != nil && was.Inode.Dir {
		if err := m.deleteOpenFiles(ctx, c, wait); err != nil {
			return err
		}
	}
	begun := isWriteThrough(was) && cmp.Or(m.store.RecordOf(was.Inode.ID, metastore.Upload), m.store.RecordOf(was.Inode.ID, metastore.Put)) != nil
	result, err := m.change(ctx, writeback.Change{
		Path: c.Path, Header: c.Header, Wait: wait, CacheOnly: c.GoosefsOnly, Touched: []string{was.Path},
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	if err == nil && isWriteThrough(was) && was.Inode.ID == result.Inode.ID {
		m.abandon(ctx, was, begun)
	}
	return err
}

// abandon is [writeback.Log.Abandon]. If this master leads no more, the next one finds the record.
func (m *Master) abandon(ctx context.Context, was metastore.Resolution, begun bool) {
	if t, err := m.leads(); err == nil {
		t.writeback.Abandon(ctx, was, begun)
	}
}

// removable says whether the under file system may have something at r, and the namespace may let it go.
func (s *fileService) removable(r metastore.Resolution) bool {
	if r.Inode == nil || r.Mount.ID == 0 || s.readOnly(r.Mount) || r.Inode.Persistence == metastore.NotPersisted || r.Inode.MountID != 0 {
		return false
	}
	for _, m := range s.store.Mounts() {
		if within(m.Path, r.Path) {
			return false
		}
	}
	return true
}
