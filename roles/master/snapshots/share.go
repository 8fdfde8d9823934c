package snapshots

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// mostSharedBlocks is below the number up to which the status of a file lists its blocks. Only that list tells clients a shared id.
const mostSharedBlocks = 10_000

func hasVersionID(it item) bool {
	return it.hasBytes() && frozen.WithoutVersionID(it.Version) != it.Version
}

// markShared marks the items that share their records and cached bytes with other trees, and finds the ids of those bytes. These are
// the files that a bucket keeps by a version id. For any other the cache may have the only copy, which must not go with a live file's.
func (s *Service) markShared(of frozen.Snapshot, items []item) {
	type view struct{ tree, at, mount string }
	views, mounts := []view{{of.Tree, of.Tree, of.Mount}}, s.Store.Mounts()
	for _, m := range slices.SortedFunc(slices.Values(mounts), func(a, b metastore.Mount) int { return cmp.Compare(b.ID, a.ID) }) {
		if !frozen.IsSnapshot(m.UFS) {
			continue
		}
		if other := frozen.SnapshotOf(m.UFS, m.Options); other.Mount == of.Mount && other.Source == of.Source {
			views = append(views, view{other.Tree, m.Path, m.Path})
		}
	}
	for i := range items {
		it := &items[i]
		origin, bytes := path.Join(of.Tree, it.Path), frozen.WithoutVersionID(it.Version)
		it.shared = hasVersionID(*it) && it.Size/cmp.Or(s.BlockSize, metastore.DefaultBlockSize) < mostSharedBlocks
		for _, v := range views {
			if !it.shared || it.content != 0 || !strings.HasPrefix(origin, strings.TrimSuffix(v.tree, "/")+"/") {
				continue
			}
			r, _ := s.Store.Resolve(path.Join(v.at, below(origin, v.tree))) // what cannot be resolved shares nothing
			if n := r.Inode; n != nil && r.Mount.Path == v.mount && n.Persistence == metastore.Persisted && n.Symlink == "" && frozen.WithoutVersionID(n.Version) == bytes {
				it.content = n.ContentID()
			}
		}
	}
}

// share enters the shared ones among the children of a directory, and returns the others.
func (s *Service) share(ctx context.Context, dir string, id int64, children []*item) (others []*item, err error) {
	var files []*item
	for _, it := range children {
		if it.shared {
			files = append(files, it)
		} else {
			others = append(others, it)
		}
	}
	slices.SortFunc(files, func(a, b *item) int { return strings.Compare(a.Path, b.Path) })
	for some := range slices.Chunk(files, commandEntries) {
		c := metastore.ShareFiles{Header: s.Leader.Header(ctx), Dir: dir, DirID: id}
		for _, it := range some {
			c.Files = append(c.Files, metastore.Inode{
				ID: it.content, Name: ufs.Base(it.Path), Length: it.Size, BlockSize: s.BlockSize, Version: it.Version, Xattr: it.Xattr,
				Mode: it.Mode, Owner: it.Owner, Group: it.Group, ACL: it.acl(),
				ModTime: it.Modified.UnixMilli(), ModNanos: int64(it.Modified.Nanosecond()) % int64(time.Millisecond),
			})
		}
		if err := s.proposeAll(ctx, c); err != nil {
			return nil, err
		}
	}
	return others, nil
}
