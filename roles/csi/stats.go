package csi

import (
	"context"
	"time"

	"goosefs/internal/proc"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// statsWithin is how long a mount may take to tell how full it is.
const statsWithin = 3 * time.Second

// NodeGetVolumeStats tells how full a volume is, as df does.
func (d *Driver) NodeGetVolumeStats(ctx context.Context, r *spec.NodeGetVolumeStatsRequest) (*spec.NodeGetVolumeStatsResponse, error) {
	if r.VolumeId == "" || r.VolumePath == "" {
		return nil, status.Error(codes.InvalidArgument, "a volume id and a path are needed")
	}
	at, there, err := volumeAt(r.VolumePath)
	switch {
	case err != nil:
		return nil, status.Error(codes.Internal, err.Error())
	case !there:
		return nil, status.Errorf(codes.NotFound, "no dataset is mounted at %s", r.VolumePath)
	case !d.mounts.answers(at.Dev): // whoever asked would stay behind until there is a server
		return nil, status.Error(codes.Unavailable, "the mount has no server now")
	}
	told := make(chan error, 1)
	var fs unix.Statfs_t
	go func() { told <- unix.Statfs(r.VolumePath, &fs) }()
	select {
	case err = <-told:
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(statsWithin):
		err = context.DeadlineExceeded
	}
	if err != nil {
		return nil, status.Errorf(codes.Unavailable, "the mount does not tell how full it is: %v", err)
	}
	size := fs.Bsize
	return &spec.NodeGetVolumeStatsResponse{Usage: []*spec.VolumeUsage{
		{Unit: spec.VolumeUsage_BYTES, Total: int64(fs.Blocks) * size, Available: int64(fs.Bavail) * size, Used: int64(fs.Blocks-fs.Bfree) * size},
		{Unit: spec.VolumeUsage_INODES, Total: int64(fs.Files), Available: int64(fs.Ffree), Used: int64(fs.Files - fs.Ffree)},
	}}, nil
}

// answers says whether the mount with a device number has a server.
func (t *mounts) answers(dev string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.all {
		if at, ok, err := proc.MountAt(m.point); m.serves && err == nil && ok && at.Dev == dev {
			return true
		}
	}
	return false
}
