package azstore

import (
	"context"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// The marker "d/" is stored as the empty blob "d" with [folderFlag], which is also how a hierarchical namespace shows a directory. So a
// file and a marker compete for one name, while callers take them for two keys. Neither may replace or remove the other: each request
// here has a condition, and the loser gets EEXIST.
//
// A blob whose name ends in a slash, as some programs make it, is a marker too. It is listed and removed, but never written or read.

// putFolder makes a folder blob, or replaces the metadata of the one that is there.
func (s *Store) putFolder(ctx context.Context, name string, p store.Properties) (store.Object, error) {
	metadata, err := s.metadataOf(ctx, p)
	if err != nil {
		return store.Object{}, err
	}
	metadata[folderFlag] = new("true")
	o, err := s.upload(ctx, name, store.Payload{Data: strings.NewReader("")}, store.Properties{}, metadata, store.Condition{Absent: true})
	if !isTaken(err) {
		return o, err
	}
	old, failed := s.stat(ctx, name, "")
	switch {
	case ufs.Errno(failed) == syscall.ENOENT && ufs.Errno(err) == syscall.ENOTDIR:
		return o, err
	case failed != nil:
		err = failed
	case !old.folder:
		return o, failure(syscall.EEXIST, "a file has the name of the directory")
	case len(p.Metadata) == 0 && len(old.Metadata) == 0:
		return old.Object, nil
	default:
		if old.directory {
			delete(metadata, folderFlag) // it is implied, and must not be set
		}
		o, err = s.setMetadata(ctx, name, old.ETag, store.Properties{Encryption: old.Encryption}, metadata)
	}
	return o, retryRace(err)
}

// isTaken reports whether a request that wanted a free name may have found a blob there.
func isTaken(err error) bool {
	return ufs.Errno(err) == syscall.ESTALE || ufs.Errno(err) == syscall.ENOTDIR
}

// retryRace turns the failed condition of a second request into a temporary error: the next try starts with the first one.
func retryRace(err error) error {
	if errno := ufs.Errno(err); errno == syscall.ESTALE || errno == syscall.ENOENT {
		return failure(syscall.EAGAIN, "another program is changing the blob")
	}
	return err
}

// explainTaken returns EEXIST for the error of a file's write that has found a folder under its name. With ESTALE the caller would look for
// the file, find none, and take the store's condition for faulty.
func (s *Store) explainTaken(ctx context.Context, name string, c store.Condition, err error) error {
	if !c.Absent || !isTaken(err) {
		return err
	}
	switch p, failed := s.stat(ctx, name, ""); {
	case p.folder:
		return failure(syscall.EEXIST, "a directory has the name of the file")
	case ufs.Retryable(failed):
		return failed
	}
	return err
}

// removeFolder removes the markers of a directory. As in a bucket, that is no error if the directory still has entries, and stays.
func (s *Store) removeFolder(ctx context.Context, name string) error {
	p, err := s.stat(ctx, name, "")
	if p.folder {
		err = s.delete(ctx, name, "", p.ETag)
	}
	switch errno := ufs.Errno(err); {
	case errno == syscall.ENOTEMPTY:
		return nil
	case err != nil && errno != syscall.ENOENT || p.directory:
		return retryRace(err)
	}
	// Only a listing proves that "d/" is a blob of its own, and not another spelling of the file "d".
	page, err := s.firstBlobs(ctx, store.Query{Prefix: name + "/", Flat: true, Limit: 1}, false)
	if err != nil || len(page.blobs) == 0 || page.blobs[0].name != name+"/" {
		return err
	}
	return retryRace(s.delete(ctx, name+"/", "", page.blobs[0].ETag))
}
