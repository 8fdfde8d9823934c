package csi

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"time"

	"goosefs/fuse"
	"goosefs/internal/manifest"
	"goosefs/internal/proc"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// servedWithin is how long a pod's volume waits for its mount before Kubernetes tells why the pod does not start. Kubernetes tries again.
const servedWithin = 10 * time.Second

// NodePublishVolume shows a mount, or a part of it, to a pod.
func (d *Driver) NodePublishVolume(ctx context.Context, r *spec.NodePublishVolumeRequest) (*spec.NodePublishVolumeResponse, error) {
	granted := d.Grants != "" && manifest.VolumeBucket(r.VolumeContext) != ""
	if granted {
		r = withoutSourceOptions(r)
	}
	v, err := volumeOf(r, d.Namespace)
	if err != nil {
		return nil, err
	}
	within := servedWithin
	if until, ok := ctx.Deadline(); ok { // whoever asks is to hear the reason
		within = min(within, time.Until(until)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if granted {
		if d.isShown(r.TargetPath) {
			return &spec.NodePublishVolumeResponse{}, nil
		}
		if v.mount, err = d.awaitGrant(ctx, r); err != nil {
			return nil, err
		}
	}
	point, err := d.mounts.await(ctx, v.mount)
	if err != nil {
		return nil, status.Errorf(codes.Unavailable, "nothing serves the dataset %s on this node yet: the events of this pod and its claim say why", v.mount)
	}
	if v.needsReadOnlyMount {
		if err := requireReadOnly(point, v); err != nil {
			return nil, err
		}
	}
	shown := make(chan error, 1)
	go func() { shown <- d.show(point, v, r.TargetPath) }() // stays behind if the server leaves, until the next one comes
	select {
	case err = <-shown:
	case <-ctx.Done():
		return nil, status.Errorf(codes.Unavailable, "the dataset %s does not answer", v.mount)
	}
	if err == nil && v.group != "" {
		err = noteGroup(point, r.TargetPath, v.group)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, status.Errorf(codes.NotFound, "the dataset %s has no %s", v.mount, v.path)
	case err != nil:
		return nil, status.Errorf(codes.Internal, "show %s of the dataset %s: %v", v.path, v.mount, err)
	}
	d.log.Info("a pod uses a mount", "mount", v.mount, "path", v.path, "readOnly", v.readOnly, "at", r.TargetPath)
	return &spec.NodePublishVolumeResponse{}, nil
}

// requireReadOnly refuses a volume unless the mount at a point is read-only.
func requireReadOnly(point string, v volume) error {
	mount, _, err := proc.MountAt(point)
	switch {
	case err != nil:
		return status.Error(codes.Internal, err.Error())
	case !mount.ReadOnly:
		return status.Errorf(codes.FailedPrecondition, "the dataset %s is shared for reading only: set persistentVolumeClaim.readOnly: true in the pod's volume", v.mount)
	}
	return nil
}

// show makes a volume appear at a path. If it is there, nothing happens.
func (d *Driver) show(point string, v volume, target string) error {
	from, err := unix.Open(point, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(from)
	// Links in a dataset may lead anywhere, and are followed as if it was all there is.
	shown, err := resolveIn(from, v.path)
	if err != nil {
		return err
	}
	defer unix.Close(shown)
	source, err := sourceOf(shown)
	if err != nil {
		return err
	}
	bind := source.bind
	if v.readOnly {
		bind = source.bindReadOnly
	}
	if _, busy := d.mounts.showing.LoadOrStore(target, true); busy {
		return errors.New("an earlier request for the volume is still under way")
	}
	defer d.mounts.showing.Delete(target)
	if done, err := ready(point, target); done || err != nil {
		return err
	}
	image := d.imageOf(v, from, shown)
	defer image.Close()
	if err := bind(target); err != nil || image == nil {
		return err
	}
	return unix.MoveMount(int(image.Fd()), "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH)
}

// imageOf is [openImage] for a volume. It is nil if the volume is to be read through FUSE.
func (d *Driver) imageOf(v volume, root, dir int) *os.File {
	if v.snapshot == "" || d.NoImages {
		return nil
	}
	image, err := openImage(root, dir, v.snapshot)
	if err != nil && err != errNoImage {
		d.log.Warn("showing a snapshot through FUSE, because its image cannot be mounted", "mount", v.mount, "snapshot", v.snapshot, "err", err)
	}
	return image
}

// volumeAt returns the mount of a dataset at a target, which an image may cover.
func volumeAt(target string) (at proc.Mount, there bool, err error) {
	all, err := proc.Mounts()
	for _, m := range all {
		if m.Point == target && m.Type == fuse.Type {
			at, there = m, true
		}
	}
	return at, there, err
}

// ready says whether the mount is shown at the target already. What else is there, such as a mount that has died, is taken away.
func ready(point, target string) (bool, error) {
	mount, _, err := proc.MountAt(point)
	if err != nil {
		return false, err
	}
	at, there, err := volumeAt(target)
	if err != nil || there && at.Dev == mount.Dev {
		return err == nil, err
	}
	return false, hide(target)
}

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

// stagingSuffix makes the path beside a target at which a read-only volume is prepared.
const stagingSuffix = ".staging"

// bindSource is a file or directory of a mount, with all that has to be asked of the mount before it can be bound.
type bindSource struct {
	path  string
	dir   bool
	flags uintptr // of its mount; a remount clears those that it does not repeat
}

func sourceOf(fd int) (bindSource, error) {
	var file unix.Stat_t
	var mount unix.Statfs_t
	err := errors.Join(unix.Fstat(fd, &file), unix.Fstatfs(fd, &mount))
	return bindSource{
		path: "/proc/self/fd/" + strconv.Itoa(fd), dir: file.Mode&unix.S_IFMT == unix.S_IFDIR,
		flags: uintptr(mount.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC), // statfs has the same bits
	}, err
}

// bind makes a target, and mounts the source on it.
func (s bindSource) bind(target string) error {
	var err error
	if s.dir {
		err = os.Mkdir(target, 0o755)
	} else {
		err = unix.Mknod(target, unix.S_IFREG|0o644, 0)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return unix.Mount(s.path, target, "", unix.MS_BIND, "")
}

// bindReadOnly takes two steps. A new mount propagates from the driver's container to the node, but a later change of its flags does not.
// So the target is bound from a mount that is read-only already.
func (s bindSource) bindReadOnly(target string) (err error) {
	staged := bindSource{path: target + stagingSuffix, dir: s.dir}
	if err := unstage(target); err != nil { // of a driver that was killed
		return err
	}
	defer func() { err = errors.Join(err, unstage(target)) }()
	if err := s.bind(staged.path); err != nil {
		return err
	}
	if err := unix.Mount("", staged.path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|s.flags, ""); err != nil {
		return err
	}
	return staged.bind(target)
}

// unstage removes the staging mount of a target, if there is one.
func unstage(target string) error {
	if err := hide(target + stagingSuffix); err != nil {
		return err
	}
	if err := os.Remove(target + stagingSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
