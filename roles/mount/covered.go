package mount

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	mostVisited = 100_000 // entries of a folder that was not empty
	mostNamed   = 5
)

// CoveredFolder is a mount point as it was before the mount. It finds what was written into that folder. A process reaches it by a working
// directory or a descriptor from before the mount, by another mount of its disk, or while the mount is away.
type CoveredFolder struct {
	Point string
	Dir   *os.File  // nil: a dead mount was in the way, so it can be checked only by its path
	Since time.Time // entries that have not changed since then were there before; zero: it was empty
}

// OpenCovered opens a mount point that nothing is mounted on yet.
func OpenCovered(point string) (CoveredFolder, error) {
	dir, err := os.OpenFile(point, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return CoveredFolder{}, err
	}
	f := CoveredFolder{Point: point, Dir: dir}
	if names, _ := dir.Readdirnames(1); len(names) > 0 {
		f.Since = time.Now()
	}
	return f, nil
}

// Check fails if something has been written. Without a Dir, nothing must be mounted at the point.
func (f CoveredFolder) Check() error {
	root := f.Point
	if f.Dir != nil {
		root = fmt.Sprintf("/proc/self/fd/%d", f.Dir.Fd())
	}
	var written []string
	visited := 0
	fs.WalkDir(os.DirFS(root), ".", func(name string, e fs.DirEntry, err error) error {
		if visited++; visited > mostVisited || len(written) == mostNamed {
			return fs.SkipAll
		}
		if err == nil && name != "." && f.changed(e) {
			written = append(written, fmt.Sprintf("%q", filepath.Join(f.Point, name)))
		}
		return nil
	})
	if len(written) == 0 {
		return nil
	}
	return fmt.Errorf("the source lacks files that were written into the local folder which the mount covers, such as %s. "+
		"A process that was there before the mount does that. They show when the mount has ended", strings.Join(written, ", "))
}

func (f CoveredFolder) changed(e fs.DirEntry) bool {
	if f.Since.IsZero() {
		return true
	}
	info, err := e.Info()
	return err == nil && time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()).After(f.Since)
}
