package snapshots

import (
	"context"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/wire/clusterpb"
)

// VerifySnapshot says which files of a snapshot its source does not have any more.
func (s *Service) VerifySnapshot(ctx context.Context, req *clusterpb.SnapshotName) (*clusterpb.VerifiedSnapshot, error) {
	tree, err := s.read(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	source, dir := SourceOf(s.Store, tree.Mount, "")
	if frozen.IsSnapshot(source.UFS) {
		return nil, errorf(tree.Path, syscall.EIO, "The source of the snapshot %s is not mounted: mount it at %s again",
			req.GetName(), frozen.SnapshotOf(source.UFS, source.Options).Mount)
	}
	var items []item
	walk(tree, func(rel string, n *metastore.Inode) bool {
		items = append(items, itemOf(rel, n))
		return true
	})
	reply := &clusterpb.VerifiedSnapshot{}
	reply.Files, _ = count(items)
	reply.Unversioned, err = s.find(ctx, source, dir, items, func(it *item, f ufs.Sought) {
		if f.Readable {
			return
		}
		r, err := s.Store.Resolve(path.Join(tree.Path, it.Path))
		cached := err == nil && r.Inode != nil && s.Leader.Cached(r.Inode)
		if reply.Gone++; cached {
			reply.Cached++
		}
		if len(reply.First) < mostNamed {
			reply.First = append(reply.First, &clusterpb.GoneFile{Path: it.Path, Cached: cached})
		}
	})
	return reply, err
}
