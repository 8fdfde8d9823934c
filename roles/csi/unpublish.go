package csi

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"goosefs/fuse/mountinfo"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// NodeUnpublishVolume takes a mount from a pod that has ended.
func (d *Driver) NodeUnpublishVolume(_ context.Context, r *spec.NodeUnpublishVolumeRequest) (*spec.NodeUnpublishVolumeResponse, error) {
	if r.VolumeId == "" || r.TargetPath == "" {
		return nil, status.Error(codes.InvalidArgument, "a volume id and a target path are needed")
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

// hide unmounts all that is mounted at a path, without asking what is there: it may have no server.
func hide(target string) error {
	for {
		_, there, err := mountinfo.At(target)
		if err != nil || !there {
			return err
		}
		if err := unix.Unmount(target, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil && err != unix.EINVAL {
			return err
		}
	}
}
