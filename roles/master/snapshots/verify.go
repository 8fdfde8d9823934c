package snapshots

import (
	"context"
	"path"
	"slices"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"
)

// VerifySnapshot says which files of a snapshot cannot be read from its source now.
func (s *Service) VerifySnapshot(ctx context.Context, req *clusterpb.SnapshotName) (*clusterpb.VerifiedSnapshot, error) {
	tree, err := s.read(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	source, dir := SourceOf(s.Store, tree.Mount, "")
	if frozen.IsSnapshot(source.UFS) {
		return nil, errNoSource(tree.Mount)
	}
	var items []item
	walk(tree, func(rel string, n *metastore.Inode) bool {
		items = append(items, itemOf(rel, n))
		return true
	})
	reply := &clusterpb.VerifiedSnapshot{}
	reply.Files, _ = count(items)
	var files []*item
	reply.Unversioned, err = s.find(ctx, source, dir, items, func(string, ufs.Info) {}, func(it *item, _ ufs.Sought) { files = append(files, it) })
	if err != nil {
		return nil, err
	}
	for batch := range slices.Chunk(files, probeBatch) {
		failures, err := s.probe(ctx, source, dir, batch)
		if err != nil {
			return nil, err
		}
		for i, failure := range failures {
			if failure != nil {
				s.noteUnreadable(reply, tree.Path, batch[i].Path, failure)
			}
		}
	}
	return reply, nil
}

const (
	probeBatch = 10_000 // files within one time limit
)

// probe reads one byte of each file, and returns why each cannot be read, or nil. No listing shows policies, keys and archive tiers.
func (s *Service) probe(ctx context.Context, source metastore.Mount, dir string, files []*item) (failures []error, err error) {
	failures = make([]error, len(files))
	return failures, s.Leader.Read(ctx, source, func(ctx context.Context, u ufs.UFS) error {
		l, _ := link.Of(u, link.Options{})
		group, ctx := l.Group(ctx)
		for i, it := range files {
			group.Go(func() error {
				if failures[i] = readByte(ctx, u, it.object(dir)); gone(failures[i]) || ufs.Refused(failures[i]) {
					return nil
				}
				return failures[i]
			})
		}
		return group.Wait()
	})
}

func (s *Service) noteUnreadable(reply *clusterpb.VerifiedSnapshot, root, rel string, failure error) {
	r, err := s.Store.Resolve(path.Join(root, rel))
	f := &clusterpb.GoneFile{Path: rel, Cached: err == nil && r.Inode != nil && s.Leader.Cached(r.Inode)}
	if !gone(failure) {
		f.Refusal = failure.Error()
	}
	if reply.Gone++; f.Cached {
		reply.Cached++
	}
	if len(reply.First) < mostNamed {
		reply.First = append(reply.First, f)
	}
}
