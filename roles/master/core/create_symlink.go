package core

import (
	"cmp"
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
)

// CreateSymlink makes a symbolic link. An under file system that has links gets it too, unless the write type only caches.
func (co *Core) CreateSymlink(ctx context.Context, req *pb.CreateSymlinkPRequest) (*pb.CreateSymlinkPResponse, error) {
	if _, err := co.Leads(); err != nil {
		return nil, err
	}
	if err := Nameable("symlink", req.GetLink()); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	create := metastore.CreateSymlink{
		Header: co.HeaderOf(ctx, o.GetCommonOptions()), Path: req.GetLink(), Target: o.GetTarget(), Mode: ModeOf(o.GetMode()), Recursive: o.GetCreateParent(),
	}
	max := metasync.CachedOnly
	if !co.Applied(create.OpID) {
		max = co.MaxAgeFor(create.Path, o.GetCommonOptions()) // a file that is only in the under file system so far is in the way as well
	}
	r, err := co.Metadata.Stat(ctx, create.Path, max)
	if err != nil {
		return nil, err
	}
	otherwise := pb.WritePType_CACHE_THROUGH
	if r.Mount.ID == 0 { // only here does the request's own type count
		otherwise = cmp.Or(o.GetWriteType(), otherwise)
	}
	kind := co.WriteType(ctx, path.Dir(r.Path), otherwise)
	persists := Persists(kind) && !wire.IsSpecial(create.Target)
	if persists {
		if err := cmp.Or(co.CheckHasSource("symlink", r.Path, kind), co.CheckName("symlink", r.Path, false)); err != nil {
			return nil, err
		}
	}
	_, err = co.Change(ctx, writeback.Change{
		Path: create.Path, Header: create.Header, CacheOnly: !persists, Wait: WritesThrough(kind),
		Touched: r.Missing(),
		Command: func(h metastore.Header) writeback.Command { create.Header = h; return create },
	})
	return &pb.CreateSymlinkPResponse{}, err
}

// LinkError refuses to do with a link what is done with bytes.
func LinkError(op, p, target string) error {
	return &metastore.Error{
		Text: p + " is a symbolic link to " + target + ": use the path of its target",
		Err:  metastore.PathError(op, p, syscall.EINVAL),
	}
}
