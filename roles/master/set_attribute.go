package master

import (
	"context"
	"os"
	"path"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"

	"google.golang.org/protobuf/proto"
)

// SetAttribute changes mode, owner and group, and the write type of a directory. An under file system that keeps modes,
// times, owners or extended attributes gets those too.
func (s *fileService) SetAttribute(ctx context.Context, req *pb.SetAttributePRequest) (*pb.SetAttributePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	if o.GetPersisted() {
		return nil, &metastore.Error{
			Text: "That " + req.GetPath() + " is persisted cannot be set by a client",
			Err:  metastore.PathError("setattribute", req.GetPath(), syscall.ENOTSUP),
		}
	}
	if err := s.core.CheckWritable("setattribute", req.GetPath(), o.GetRecursive()); err != nil {
		return nil, err
	}
	set := metastore.SetAttribute{Header: s.core.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), Recursive: o.GetRecursive()}
	if o != nil {
		set.Owner, set.Group = o.Owner, o.Group
		set.ModTime, set.AccessTime = o.LastModificationTimeMs, o.LastAccessTimeMs
		set.ModNanos, set.AccessNanos = nanosOf(o.GetModificationNanos()), nanosOf(o.GetAccessNanos())
	}
	if o.GetMode() != nil {
		set.Mode = proto.Uint32(core.ModeOf(o.GetMode()))
	}
	var r metastore.Resolution
	var err error
	if !s.core.Applied(set.OpID) {
		r, err = s.core.Metadata.Stat(ctx, set.Path, s.core.MaxAgeFor(set.Path, o.GetCommonOptions()))
	}
	if err == nil {
		set.PassedLink, _ = s.core.Store.FollowedLinkAt(r.Path)
		err = s.core.CheckLinksForAttributes(ctx, "setattribute", r, set.Recursive)
	}
	if err == nil {
		err = setXattrs(&set, o)
	}
	if err == nil {
		err = setWriteType(&set, o, r)
	}
	if err == nil && set.Recursive {
		err = s.loadTreeToChange(ctx, r, req)
	}
	if err != nil {
		return nil, err
	}
	_, folder := LocalFolder(r.Mount.UFS)
	chowns := (set.Owner != nil || set.Group != nil) && folder && os.Geteuid() == 0
	_, err = s.core.Change(ctx, writeback.Change{
		Path: set.Path, Header: set.Header, Wait: s.core.WaitsForStore(ctx, set.Path), Touched: []string{path.Clean(set.Path)},
		CacheOnly: set.Mode == nil && set.ModTime == nil && !chowns && len(o.GetSetXattr())+len(o.GetRemoveXattr()) == 0,
		Command:   func(h metastore.Header) writeback.Command { set.Header = h; return set },
	})
	reply := &pb.SetAttributePResponse{}
	if err == nil && r.Inode != nil && wire.IsQuiet(ctx) { // no invalidation makes the caller ask
		reply.FileInfo = s.describeChanged(set.Path, r.Inode.Dir).GetFileInfo()
	}
	return reply, err
}

// loadTreeToChange loads all names that a recursive change of a path is to reach, and checks the caller's rights to them.
func (s *fileService) loadTreeToChange(ctx context.Context, top metastore.Resolution, req any) error {
	if top.Inode == nil || !top.Inode.Dir || top.Mount.ReadOnly {
		return nil
	}
	trees := []string{top.Path}
	for _, mount := range s.core.Store.Mounts() {
		if metastore.PathBelow(mount.Path, top.Path) {
			if mount.ReadOnly {
				return nil // the command is refused
			}
			trees = append(trees, mount.Path)
		}
	}
	for _, p := range trees {
		age := s.core.MaxAgeFor(p, nil)
		loaded, err := s.core.Metadata.LoadTree(ctx, p, age)
		if r, _ := s.core.Store.Resolve(p); err == nil && !loaded {
			err = s.core.Metadata.WalkTree(ctx, r, age)
		}
		if err != nil {
			return err
		}
	}
	return s.core.Rights.Allow(ctx, req)
}

// nanosOf returns the nanoseconds that a request adds to a time in milliseconds, or 0 if they are out of range.
func nanosOf(n int32) int64 {
	if n <= 0 || n >= 1e6 {
		return 0
	}
	return int64(n)
}
