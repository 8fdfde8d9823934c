package core

import (
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// CheckHasSource refuses to write at a path outside all mounts, unless the write type keeps the file in the cache anyway. Every call
// that makes a file or a link, or changes the bytes of one, asks here.
//
// Directories are exempt, because mounts lie in them. So are the names and attributes of files that are outside already.
func (co *Core) CheckHasSource(op, p string, kind pb.WritePType) error {
	if !Persists(kind) || co.Store.MountAt(p).ID != 0 {
		return nil
	}
	return metastore.NewError(op, p, syscall.EROFS, "%s is outside all sources, so nothing would store it: write into a source, which goosefs fs mount lists, "+
		"or set goosefs.user.file.writetype.default=MUST_CACHE for files that may be lost", p)
}
