// Package host asks and uses the machine that the process runs on: its users and groups (accounts.go), its file systems (files.go), the
// abilities of its kernel (kernel.go) and its TCP ports (ports.go). It knows nothing of a cluster.
package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
)

// SyncDir makes the entries of a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// WriteFile replaces a file in one step: readers see the old contents or the new, also after a crash. The file gets exactly the
// permissions perm, whatever the umask. Its contents are synced; call [SyncDir] if the replacement itself must survive a crash.
//
// The temporary file is hidden, lies in the same directory, and is removed after an error.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithStaticPermissions(perm))
	if err != nil {
		return err
	}
	defer f.Cleanup()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.CloseAtomicallyReplace()
}

// UnlimitedSpace is the room on a file system that names no limit.
const UnlimitedSpace = 1 << 60

// FreeSpace is how many bytes an ordinary user may still write to the file system that path lies on, and how many files.
func FreeSpace(path string) (bytes, files int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	bytes, files = free(&s)
	return bytes, files, nil
}

// free counts blocks in units of f_frsize: f_bsize is what is best read at once, and may be larger by far. A file system of
// no blocks at all is none that is full: ramfs, and tmpfs with size=0, have no limit but the memory.
func free(s *unix.Statfs_t) (bytes, files int64) {
	unit := s.Frsize
	if unit <= 0 {
		unit = max(1, s.Bsize)
	}
	bytes, files = UnlimitedSpace, UnlimitedSpace
	if s.Blocks > 0 {
		bytes = int64(min(s.Bavail, uint64(UnlimitedSpace/unit))) * unit
	}
	if s.Files > 0 {
		files = int64(min(s.Ffree, UnlimitedSpace))
	}
	return bytes, files
}

// IsDiskFull says whether an error is that of a full disk, or of a user's quota on it.
func IsDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// InMemory says whether a path lies on a file system that a restart of the host empties. It is false if that cannot be told.
func InMemory(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && (s.Type == unix.TMPFS_MAGIC || s.Type == unix.RAMFS_MAGIC)
}

// FindIn returns the sorted paths below dir that match pattern, which has the syntax of [filepath.Match] and is never made of a user's
// text. A dir that does not exist has no matches. It is an error if dir cannot be read; folders below it are then passed over.
//
// filepath.Glob takes folder and pattern as one, so it misses the files of a folder such as /tmp/job[3], and finds those of /tmp/job3.
func FindIn(dir, pattern string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	first, rest, deeper := strings.Cut(pattern, "/")
	for _, entry := range entries {
		switch matches, err := filepath.Match(first, entry.Name()); {
		case err != nil:
			return nil, err
		case matches && deeper:
			below, _ := FindIn(filepath.Join(dir, entry.Name()), rest)
			paths = append(paths, below...)
		case matches:
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths, nil
}
