package file

import (
	"errors"
	"io/fs"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// setPermissions changes the permission bits of a file or folder. It keeps the sticky bit, and the set-group-ID bit, which a new folder
// inherits.
func setPermissions(root *os.Root, name string, mode fs.FileMode) error {
	found, err := root.Stat(name)
	if err != nil || found.Mode().Perm() == mode.Perm() { // any chmod clears set-group-ID for a user outside the group
		return err
	}
	mode = found.Mode()&(fs.ModeSetgid|fs.ModeSticky) | mode.Perm()
	err = chmod(root, name, mode)
	if errors.Is(err, unix.EPERM) && mode&fs.ModeSetgid != 0 { // the units of earlier releases have RestrictSUIDSGID
		err = chmod(root, name, mode&^fs.ModeSetgid)
	}
	return err
}

// chmod is root.Chmod, also under a filter that answers fchmodat2 with EPERM.
func chmod(root *os.Root, name string, mode fs.FileMode) error {
	refused := root.Chmod(name, mode)
	if !errors.Is(refused, unix.EPERM) {
		return refused
	}
	f, err := root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return refused
	}
	defer f.Close()
	if found, err := f.Stat(); err != nil || isLink(found) || os.Chmod("/proc/self/fd/"+strconv.Itoa(int(f.Fd())), mode) != nil {
		return refused
	}
	return nil
}
