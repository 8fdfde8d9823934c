package worker

import (
	"context"
	"errors"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
)

// copyFile writes the bytes of a file to another one, which the leader made for them, and completes, or removes if this fails.
func (w *Worker) copyFile(ctx context.Context, src *clusterpb.FileSource, to *clusterpb.CopyTarget) error {
	info, err := w.masters.Stat(ctx, src.GetPath(), client.StatOptions{MaxAge: -1})
	if err == nil && info.ID != src.GetFileId() && !(info.SharesBytes() && info.Number == src.GetFileId()) {
		err = writeErrorf(src.GetPath(), syscall.ESTALE, "%s was moved or replaced", src.GetPath())
	}
	if err != nil {
		return err
	}
	from := w.masters.OpenChecked(info)
	defer from.Close()
	out := w.masters.Fill(ctx, client.Info{
		ID: to.GetFileId(), Path: to.GetPath(), BlockSize: to.GetBlockSize(), MountID: to.GetMountId(), UFSPath: to.GetUfsPath(),
		Owner: to.GetOwner(), Group: to.GetGroup(), Mode: to.GetMode(),
	}, client.WriteType(to.GetWriteType()))
	if err := copyAll(ctx, out, from); err != nil {
		return errors.Join(err, out.Cancel())
	}
	return disturbed(to, out.Finish())
}

// disturbed says that a copy is to be made again if its file is not what was written. That the original had changed would have the same
// errno, and be final.
func disturbed(to *clusterpb.CopyTarget, err error) error {
	if errnoOf(err) != syscall.ESTALE {
		return err
	}
	return writeErrorf(to.GetPath(), syscall.EBUSY, "the copy was disturbed, as by another leader: %v", err)
}
