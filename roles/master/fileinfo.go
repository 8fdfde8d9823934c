package master

import (
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// childInfo is a child of the listed directory as clients see it.
func childInfo(co *core.Core, dir metastore.Resolution, n *metastore.Inode, mounted metastore.Mount) *pb.FileInfo {
	p := metastore.ChildPath(dir.Path, n.Name)
	if mounted.ID != 0 {
		return co.FileInfo(n, p, mounted, mounted.UFS)
	}
	ufsPath := ""
	if dir.Mount.ID != 0 {
		ufsPath = metastore.ChildPath(core.TrimSlash(dir.UFSPath), n.Name)
	}
	return co.FileInfo(n, p, dir.Mount, ufsPath)
}
