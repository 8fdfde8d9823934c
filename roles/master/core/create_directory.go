package core

import (
	"context"
	"path"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
)

// CreateDirectory makes a directory, and has the under file system follow if the write type says so.
func (co *Core) CreateDirectory(ctx context.Context, req *pb.CreateDirectoryPRequest) (*pb.CreateDirectoryPResponse, error) {
	if _, err := co.Leads(); err != nil {
		return nil, err
	}
	if err := Nameable("mkdir", req.GetPath()); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	create := metastore.CreateDirectory{
		Header: co.HeaderOf(ctx, o.GetCommonOptions()), Path: req.GetPath(), Mode: ModeOf(o.GetMode()),
		Recursive: o.GetRecursive(), AllowExists: o.GetAllowExists(),
	}
	max := metasync.CachedOnly
	if !co.Applied(create.OpID) {
		max = co.MaxAgeFor(create.Path, o.GetCommonOptions()) // one that is only in the under file system so far is in the way as well
	}
	kind := o.GetWriteType()
	if Persists(kind) && wire.WriteWishOf(ctx) != (wire.WriteWish{}) { // the request's type then only says that the directory is stored
		kind = co.WriteType(ctx, path.Dir(path.Clean(create.Path)), kind)
	}
	r, err := co.StatNew(ctx, create.Path, max, kind)
	if err != nil {
		return nil, err
	}
	if co.Options.ReadOnly && r.Mount.ID != 0 && r.Inode != nil && r.Inode.Dir && create.AllowExists {
		return &pb.CreateDirectoryPResponse{}, nil
	}
	create.Persisted = Persists(o.GetWriteType()) && r.Mount.ID != 0
	if create.Persisted && r.Inode == nil {
		if err := co.CheckName("mkdir", r.Path, true); err != nil {
			return nil, err
		}
	}
	return &pb.CreateDirectoryPResponse{}, co.mkdir(ctx, create, r, kind != pb.WritePType_ASYNC_THROUGH)
}

// mkdir applies the command, whose path was r.
func (co *Core) mkdir(ctx context.Context, c metastore.CreateDirectory, r metastore.Resolution, wait bool) error {
	_, err := co.Change(ctx, writeback.Change{
		Path: c.Path, Header: c.Header, Wait: wait, CacheOnly: !c.Persisted, Touched: r.Missing(),
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	return err
}
