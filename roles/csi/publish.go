package csi

import (
	"context"
	"errors"
	"io/fs"
	"os"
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
