package master

import (
	"goosefs/metastore"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/nspath"
	"goosefs/wire/pb"
)

// childInfo is a child of the listed directory as clients see it.
func childInfo(co *core.Core, l *metastore.Listing, n *metastore.Inode) *pb.FileInfo {
	p := nspath.Child(l.Path, n.Name)
	if mount := l.MountOf(n); mount.ID != 0 {
		return co.FileInfo(n, p, mount, mount.UFS)
	}
	ufsPath := ""
	if l.Mount.ID != 0 {
		ufsPath = nspath.Child(core.TrimSlash(l.UFSPath), n.Name)
	}
	return co.FileInfo(n, p, l.Mount, ufsPath)
}
