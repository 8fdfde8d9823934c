package csi

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"goosefs/internal/proc"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// NodeUnpublishVolume takes a mount from a pod that has ended.
func (d *Driver) NodeUnpublishVolume(ctx context.Context, r *spec.NodeUnpublishVolumeRequest) (*spec.NodeUnpublishVolumeResponse, error) {
	if r.VolumeId == "" || r.TargetPath == "" {
		return nil, status.Error(codes.InvalidArgument, "a volume id and a target path are needed")
	}
	if err := d.syncChanges(ctx, r.TargetPath); err != nil {
		d.log.Warn("a pod ends before the masters have its changes", "at", r.TargetPath, "err", err)
	}
	err := errors.Join(hide(r.TargetPath), unstage(r.TargetPath))
	if err == nil {
		err = forgetGroup(d.Mounts, r.TargetPath)
	}
	if err == nil {
		err = os.Remove(r.TargetPath) // and not what is in it
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, status.Errorf(codes.Internal, "take the volume away: %v", err)
	}
	d.mounts.released()
	return &spec.NodeUnpublishVolumeResponse{}, nil
}

// syncWithin bounds how long the end of a pod waits for masters that are away. The mount goes on trying afterwards.
const syncWithin = 30 * time.Second

// syncChanges waits for the queue of the writable mount at a path, if that has a server.
func (d *Driver) syncChanges(ctx context.Context, target string) error {
	shown, there, err := proc.MountAt(target)
	if err != nil || !there || shown.ReadOnly || !d.mounts.servesDevice(shown.Dev) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, syncWithin)
	defer cancel()
	synced := make(chan error, 1)
	go func() { // stays behind if the server leaves, until the next one comes
		dir, err := os.Open(target)
		if err == nil {
			err = errors.Join(dir.Sync(), dir.Close())
		}
		synced <- err
	}()
	select {
	case err := <-synced:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// hide unmounts all that is mounted at a path, without asking what is there: it may have no server.
func hide(target string) error {
	for {
		_, there, err := proc.MountAt(target)
		if err != nil || !there {
			return err
		}
		if err := unix.Unmount(target, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil && err != unix.EINVAL {
			return err
		}
	}
}
