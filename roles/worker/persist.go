package worker

import (
	"context"
	"io"
	"io/fs"
	"syscall"

	"goosefs/client"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

// persistStep is how many bytes of a file are read at once to be persisted.
const persistStep = 4 << 20

// This file is for masters of format 7. Newer ones order an upload: see upload.go.

// persist copies a file that is only cached to its under file system, under a temporary name, and reports the result to the
// masters. They rename the file, or decide when to try again.
func (w *Worker) persist(id int64) {
	defer w.openWrites.add(id)()
	told := &clusterpb.PersistedRequest{FileId: id}
	src, err := w.sources.of(w.ctx, id)
	if err == nil && w.leaveToLeader(src) {
		return
	}
	if err == nil {
		err = w.persistTo(w.ctx, src, told)
	}
	if err != nil {
		told.Failure, told.Errno = err.Error(), int32(errnoOf(err))
	}
	if err := w.masters.Persisted(w.ctx, told); err != nil && w.ctx.Err() == nil {
		w.log.Warn("cannot tell the masters that a file was persisted", "file", id, "err", err)
	}
}

// leaveToLeader has the leader write a small file to a bucket, and says whether it tried. This worker only caches the file.
func (w *Worker) leaveToLeader(src *source) bool {
	if len(src.GetContent()) == 0 || !src.Acquire() {
		return false
	}
	defer src.Release()
	if _, able := src.UFS().(ufs.Putter); !able {
		return false
	}
	w.cacheContent(src)
	return w.masters.Persisted(w.ctx, &clusterpb.PersistedRequest{FileId: src.GetFileId()}) == nil
}

func (w *Worker) cacheContent(src *source) {
	if cached, err := w.cache.Acquire(src.info()); err == nil {
		_, _ = cached.Put(0, src.GetContent()) // or they are fetched when they are read
		cached.Release()
	}
}

// persistPiece is persist for a file of an order with many.
func (w *Worker) persistPiece(ctx context.Context, id int64, result *clusterpb.LoadedPiece) error {
	defer w.openWrites.add(id)()
	src, err := w.sources.of(ctx, id)
	if err != nil {
		return err
	}
	told := &clusterpb.PersistedRequest{}
	if err := w.persistTo(ctx, src, told); err != nil {
		return err
	}
	result.Staged, result.MountId = told.GetStaged(), told.GetMountId()
	return nil
}

func (w *Worker) persistTo(ctx context.Context, src *source, told *clusterpb.PersistedRequest) error {
	if src.GetWriting() || src.GetPersisted() {
		return writeErrorf(src.GetPath(), syscall.EBUSY, "%s is still being written or is already persisted", src.GetPath())
	}
	send, err := w.bytesOf(ctx, src)
	if err != nil {
		return err
	}
	if !src.Acquire() {
		return fileFailed(src, errRetired)
	}
	defer src.Release()
	to := &source{FileSource: proto.CloneOf(src.FileSource), mounted: src.mounted}
	to.Name = ufs.Staged(src.GetName(), src.GetFileId())
	staged, err := stage(ctx, to, fs.FileMode(src.GetMode()).Perm())
	if err != nil {
		return err
	}
	defer staged.abort()
	if err := send(staged); err != nil {
		return err
	}
	if err := staged.commit(ctx); err != nil {
		return err
	}
	told.Length, told.Staged, told.MountId = src.GetLength(), to.GetName(), src.GetMountId()
	return nil
}

// bytesOf finds the bytes of a file that is not persisted. Those that come from the masters are cached by the way.
func (w *Worker) bytesOf(ctx context.Context, src *source) (send func(io.Writer) error, err error) {
	if content := src.GetContent(); len(content) > 0 {
		w.cacheContent(src)
		return func(to io.Writer) error {
			_, err := to.Write(content)
			return err
		}, nil
	}
	info, err := w.masters.Stat(ctx, src.GetPath(), client.StatOptions{})
	if err != nil && errnoOf(err) != syscall.ENOENT {
		return nil, err
	}
	if err != nil || info.ID != src.GetFileId() {
		return nil, writeErrorf(src.GetPath(), syscall.ESTALE, "%s was moved or replaced", src.GetPath())
	}
	return func(to io.Writer) error {
		from := w.masters.OpenChecked(info)
		defer from.Close()
		return copyAll(ctx, to, from)
	}, nil
}

// copyAll writes all of a file.
func copyAll(ctx context.Context, to io.Writer, from *client.File) error {
	return copyRange(ctx, to, from, 0, from.Info().Length)
}
