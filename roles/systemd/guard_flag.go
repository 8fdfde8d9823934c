package systemd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Only a flag that has a record is cleared: any other is the operator's. So the record is on the disk before the flag, and goes after it.

// immutable is FS_IMMUTABLE_FL of linux/fs.h, which chattr +i sets.
const immutable = 0x10

func (h GuardedHost) recordOf(point string) string {
	return filepath.Join(h.Records, fmt.Sprintf("%x", sha256.Sum256([]byte(point)))[:32])
}

// recorded returns the mount points that have a record.
func (h GuardedHost) recorded() (points []string, err error) {
	entries, err := os.ReadDir(h.Records)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		path := filepath.Join(h.Records, e.Name())
		point, unread := os.ReadFile(path)
		if err = errors.Join(err, unread); h.recordOf(string(point)) == path {
			points = append(points, string(point))
		}
	}
	return points, err
}

func (h GuardedHost) record(point string) error {
	if err := os.MkdirAll(h.Records, 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(h.recordOf(point), os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(point)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	dir, err := os.Open(h.Records)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func (h GuardedHost) forget(point string) error {
	err := os.Remove(h.recordOf(point))
	os.Remove(h.Records) // fails while it has others
	return err
}

// setFlag makes a folder immutable, unless it is.
func (h GuardedHost) setFlag(point string, folder *os.File) error {
	flags, err := unix.IoctlGetUint32(int(folder.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil || flags&immutable != 0 {
		return err
	}
	if err := h.record(point); err != nil {
		return err
	}
	if err := unix.IoctlSetPointerInt(int(folder.Fd()), unix.FS_IOC_SETFLAGS, int(flags|immutable)); err != nil {
		return errors.Join(err, h.forget(point))
	}
	folder.Sync() // if a power cut loses the flag, the next boot sets it again
	return nil
}

// clearFlag undoes setFlag.
func (h GuardedHost) clearFlag(point string, mounted stack) error {
	if _, err := os.Lstat(h.recordOf(point)); errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	folder, err := openFolder(point, mounted)
	if errors.Is(err, fs.ErrNotExist) {
		return h.forget(point)
	}
	if err != nil {
		return err
	}
	defer folder.Close()
	if flags, err := unix.IoctlGetUint32(int(folder.Fd()), unix.FS_IOC_GETFLAGS); err == nil && flags&immutable != 0 {
		if err := unix.IoctlSetPointerInt(int(folder.Fd()), unix.FS_IOC_SETFLAGS, int(flags&^immutable)); err != nil {
			return err
		}
	}
	return h.forget(point)
}
