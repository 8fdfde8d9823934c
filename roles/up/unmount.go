package up

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// mountType is the type of our mount in /proc/self/mountinfo.
const mountType = "fuse.goosefs-fuse"

// errTaken says that the mount at a path is not one that an earlier `up` has left.
var errTaken = errors.New("unmount it, or choose another place by --mount")

// clearMount takes away what an earlier `up` may have left at path: a mount of ours whose process is gone. Any other mount
// stays: with [errTaken], unless it hangs and may be ours.
func clearMount(path string) (cleared bool, err error) {
	for range 8 { // mounts stack
		mounted, ok, err := proc.MountAt(path)
		if err != nil || !ok {
			return cleared, err
		}
		if mounted.Type != mountType {
			return cleared, fmt.Errorf("%s: a file system of type %s is mounted there; %w", path, mounted.Type, errTaken)
		}
		switch err := mountAnswers(context.Background(), path); {
		case err == nil:
			return cleared, fmt.Errorf("%s: another process serves a mount of goosefs there; %w", path, errTaken)
		case !isDead(err) && !proc.AbortUnserved(mounted):
			return cleared, fmt.Errorf("%w; stop its process, then run: fusermount3 -uz %s", err, path)
		}
		if err := detach(path); err != nil {
			return cleared, err
		}
		cleared = true
	}
	return cleared, fmt.Errorf("%s: still mounted after 8 attempts to unmount it; run `umount -l %s`", path, path)
}

// clearOwnMount is [clearMount] for a cluster that has ended: another mount may have taken the place of its own.
func clearOwnMount(path string) (cleared bool, err error) {
	if cleared, err = clearMount(path); errors.Is(err, errTaken) {
		return cleared, nil
	}
	return cleared, err
}

// isDead says whether an error is that of a FUSE mount whose process is gone.
func isDead(err error) bool {
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
}

// detach unmounts lazily: at once for everybody who comes, later for those who are in it.
func detach(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH)
	if !errors.Is(err, unix.EPERM) {
		if err != nil {
			return &os.PathError{Op: "unmount", Path: path, Err: err}
		}
		return nil
	}
	out, err := exec.Command("fusermount3", "-u", "-z", "--", path).CombinedOutput()
	if err != nil {
		return fmt.Errorf("unmount %s: %w: %s", path, err, bytes.TrimSpace(out))
	}
	return nil
}
