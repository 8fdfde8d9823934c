package worker

import (
	"context"
	"io/fs"
	"syscall"

	"goosefs/internal/host/memory"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// receiveFile sends a file to its under file system, where nobody sees it yet. The masters give it its name when the client completes
// the file.
func (s *blockService) receiveFile(ctx context.Context, stream writeStream, o *pb.CreateUfsFileOptions) error {
	if o.GetUfsPath() == "" {
		return &fs.PathError{Op: "write", Path: "a file without an under file system path", Err: syscall.EINVAL}
	}
	src, err := s.sources.destination(ctx, o.GetMountId(), o.GetUfsPath())
	if err != nil {
		return err
	}
	if !src.Acquire() {
		return fileFailed(src, errRetired)
	}
	defer src.Release()
	defer s.openWrites.add(src.GetFileId())()
	ctx = link.WithPatience(ctx, s.sources.patience)
	if src.GetUpload() == "" { // a leader of release 0.7 opens its write-back log only when it has heard of all masters
		return writeErrorf(src.GetPath(), syscall.EIO, "cannot write %s through to the under file system yet: start all masters, or upgrade the leader", src.GetPath())
	}
	return s.receiveUpload(ctx, stream, src)
}

// receiveUpload fills the upload that the masters have begun, and tells them of it. They refuse if the file is gone by now.
func (s *blockService) receiveUpload(ctx context.Context, stream writeStream, src *source) error {
	f, err := openUpload(memory.WithPool(ctx, s.uploads.memory), src)
	if err == nil {
		err = s.copyStream(ctx, stream, f)
		f.abort()
	}
	if err != nil { // now, rather than when the file is removed; if this fails, the leader does it then
		_ = ufs.CancelUpload(s.ctx, src.UFS(), ufs.Draft{Name: src.GetName()}, src.GetUpload())
		return err
	}
	err = s.masters.Persisted(ctx, &clusterpb.PersistedRequest{FileId: src.GetFileId(), Upload: src.GetUpload(), Receipt: f.receipt, Length: f.length})
	switch {
	case errnoOf(err) == syscall.ESTALE:
		if _, is := ufs.ParsePart(src.GetUpload()); is { // the leader may have canceled it before its file was there
			_ = ufs.CancelUpload(s.ctx, src.UFS(), ufs.Draft{}, src.GetUpload()) // or a sweep does
		}
		return errReplaced(src)
	case err != nil:
		return writeErrorf(src.GetPath(), syscall.ETIMEDOUT, "cannot tell the masters that %s is written: %v", src.GetPath(), err)
	}
	return nil
}

func errReplaced(src *source) error {
	return writeErrorf(src.GetPath(), syscall.ESTALE, "%s was removed, or replaced, while it was written", src.GetPath())
}

// fileFailed turns an error of an under file system into a message for the client that writes. If the under file system
// cannot be reached, that is an I/O error, not an error of this worker.
func fileFailed(src *source, err error) error {
	errno := errnoOf(err)
	switch errno {
	case syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.ENOTDIR, syscall.ENOSPC, syscall.EDQUOT, syscall.ENAMETOOLONG:
	default:
		errno = syscall.EIO
	}
	return writeErrorf(src.GetPath(), errno, "cannot write %s to the under file system: %v", src.GetPath(), err)
}

// destination returns where a file that a client writes through is stored.
func (s *sources) destination(ctx context.Context, mount int64, place string) (*source, error) {
	reply, err := s.masters.BeginUpload(ctx, mount, place)
	if err != nil {
		return nil, unknownPlace(place, err)
	}
	m, err := s.mount(reply)
	if err != nil {
		return nil, fileFailed(&source{FileSource: reply}, err)
	}
	return &source{FileSource: reply, mounted: m}, nil
}

// unknownPlace returns the error for a client when the masters do not say where to store a file.
func unknownPlace(place string, err error) error {
	switch errnoOf(err) {
	case syscall.EPERM, syscall.ENOENT, syscall.EINVAL, syscall.EROFS, syscall.ENAMETOOLONG, syscall.EACCES, syscall.ENOTDIR, syscall.EEXIST, syscall.ENOSPC,
		syscall.EDQUOT, syscall.EIO, syscall.EBUSY, syscall.ESTALE:
		return err
	}
	return writeErrorf(place, syscall.ETIMEDOUT, "cannot ask the masters where to write %s: %v", place, err)
}

// masters answers where files are stored. A client of the cluster implements it.
type masters interface {
	Source(ctx context.Context, file int64) (*clusterpb.FileSource, error)
	BeginUpload(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error)
}
