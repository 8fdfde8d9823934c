package auth

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// OwnerFolder is where a cluster keeps its state. The user has named it, so it may hold other things, too.
type OwnerFolder struct {
	Dir      string
	Readable []string // the cluster's folders in it that have something which their modes let others read
	Rest     []string // the names of all else that the cluster makes there
}

// Restrict makes the folder, and closes it to other users, or else opens it again. If it is not the cluster's alone, that is done to the readable
// folders in it.
func (f OwnerFolder) Restrict(closed bool) error {
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	info, err := os.Stat(f.Dir)
	if err != nil {
		return err
	}
	if f.dedicated(info) {
		return restrict(f.Dir, info, closed)
	}
	for _, name := range f.Readable {
		path := filepath.Join(f.Dir, name)
		if err := os.MkdirAll(path, 0o755); err != nil {
			return err
		}
		if info, err = os.Lstat(path); err == nil && info.IsDir() { // what a link leads to is not the cluster's
			err = restrict(path, info, closed)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dedicated says whether the folder is this user's, is not one for everybody as /tmp is, and has nothing but what the cluster makes.
func (f OwnerFolder) dedicated(info fs.FileInfo) bool {
	entries, err := os.ReadDir(f.Dir)
	foreign := func(e fs.DirEntry) bool {
		return !slices.Contains(f.Readable, e.Name()) && !slices.Contains(f.Rest, e.Name())
	}
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() && info.Mode()&fs.ModeSticky == 0 && !slices.ContainsFunc(entries, foreign)
}

func restrict(path string, info fs.FileInfo, closed bool) error {
	switch mode := info.Mode(); {
	case closed && mode&0o077 != 0:
		return os.Chmod(path, mode&^0o077)
	case !closed && mode&0o077 == 0:
		return os.Chmod(path, mode|0o055)
	}
	return nil
}
