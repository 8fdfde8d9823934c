package core

import (
	"path"
	"strconv"
	"strings"

	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/snapshots"
	"goosefs/ufs"

	"google.golang.org/protobuf/proto"
)

// PlaceOfPart is what a client tells a worker, as the path in the under file system, to write a part there. No file can have that path.
func PlaceOfPart(m metastore.Mount, id int64) string {
	return TrimSlash(secrets.MaskURI(m.UFS)) + "/" + ufs.Staged(strconv.FormatInt(id, 10)+"/part", id)
}

// PartDestination is the destination for such a place, given by its name in the mount; nil if no part is awaited there.
func (co *Core) PartDestination(mount metastore.Mount, name string) *clusterpb.FileSource {
	number, _, _ := strings.Cut(name, "/")
	id, err := strconv.ParseInt(number, 10, 64)
	if err != nil || name != ufs.Staged(number+"/part", id) || co.ReadOnly(mount) {
		return nil
	}
	r := co.Store.RecordOf(id, metastore.Upload)
	if r == nil || r.Multipart == 0 || r.Mount != mount.ID || r.Receipt != "" || !co.Store.Reserved(id) {
		return nil
	}
	source := co.SourceOf(&metastore.Inode{ID: id, Persistence: metastore.ToBePersisted}, path.Join(mount.Path, r.Name), mount, r.Name)
	source.Upload = r.Upload
	return source
}

// SourceOf describes a file to a worker. name is its place in the under file system.
func (co *Core) SourceOf(n *metastore.Inode, path string, mount metastore.Mount, name string) *clusterpb.FileSource {
	mount, name = snapshots.SourceOf(co.Store, mount, name)
	uri, options, locked := co.Sources.ForWorkers(mount)
	source := &clusterpb.FileSource{
		FileId: n.ID, Path: path, Ufs: uri, Options: options, Name: name, MountId: mount.ID,
		Version: n.Version, Length: n.Length, BlockSize: n.BlockSize, Persisted: Persisted(*n),
		Mode: uint32(access.UFSMode(n)), Writing: !n.Completed, Through: !n.Completed && n.Persistence == metastore.ToBePersisted,
	}
	if locked && !source.Persisted && !source.Through { // only the cache has it, which needs no credentials
		source.MountId = 0
	}
	if n.Patched {
		source.Patched, _ = proto.Marshal(&pb.FileInfo{FileId: &n.ID, Path: &path, Length: &n.Length, BlockSizeBytes: &n.BlockSize, Patched: &n.Patched}) // all is optional
	}
	if BlocksListed(n) {
		source.Owners = co.Workers.Owners(n.ID, n.Length, n.BlockSize, co.Options.StripeSize)
	}
	return source
}
