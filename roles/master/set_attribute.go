package master

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire/pb"

	"google.golang.org/protobuf/proto"
)

// SetAttribute changes mode, owner and group, and the write type of a directory. An under file system that keeps modes,
// times or extended attributes gets those too.
func (s *fileService) SetAttribute(ctx context.Context, req *pb.SetAttributePRequest) (*pb.SetAttributePResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	if o.GetPersisted() {
		return nil, &metastore.Error{
			Text: "That " + req.GetPath() + " is persisted cannot be set by a client",
			Err:  pathErr("setattribute", req.GetPath(), syscall.ENOTSUP),
		}
	}
	if err := s.checkWritable("setattribute", req.GetPath(), o.GetRecursive()); err != nil {
		return nil, err
	}
	set := metastore.SetAttribute{Header: s.head(o.GetCommonOptions()), Path: req.GetPath(), Recursive: o.GetRecursive()}
	if o != nil {
		set.Owner, set.Group = o.Owner, o.Group
		set.ModTime, set.AccessTime = o.LastModificationTimeMs, o.LastAccessTimeMs
		set.ModNanos, set.AccessNanos = s.nanos(o.GetModificationNanos()), s.nanos(o.GetAccessNanos())
	}
	if o.GetMode() != nil {
		set.Mode = proto.Uint32(modeOf(o.GetMode()))
	}
	var r metastore.Resolution
	var err error
	if !s.retryCache.applied(set.OpID, s.now()) {
		r, err = s.metadata.Stat(ctx, set.Path, s.maxAgeFor(set.Path, o.GetCommonOptions()))
	}
	if err == nil {
		err = setXattrs(&set, o)
	}
	if err == nil {
		err = setWriteType(&set, o, r)
	}
	if err != nil {
		return nil, err
	}
	_, err = s.change(ctx, writeback.Change{
		Path: set.Path, Header: set.Header, Wait: s.waitsForStore(ctx, set.Path), Touched: []string{clean(set.Path)},
		CacheOnly: set.Mode == nil && set.ModTime == nil && len(o.GetSetXattr())+len(o.GetRemoveXattr()) == 0,
		Command:   func(h metastore.Header) writeback.Command { set.Header = h; return set },
	})
	return &pb.SetAttributePResponse{}, err
}
