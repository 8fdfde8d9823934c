package file

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// setPermissions changes the permission bits of a file or folder. It keeps the sticky bit, and the set-group-ID bit, which a new folder
// inherits.
func setPermissions(root *tree, name string, mode fs.FileMode) error {
	found, err := root.Stat(name)
	if err != nil || found.Mode().Perm() == mode.Perm() { // any chmod clears set-group-ID for a user outside the group
		return err
	}
	mode = found.Mode()&(fs.ModeSetgid|fs.ModeSticky) | mode.Perm()
	err = root.Chmod(name, mode)
	if errors.Is(err, unix.EPERM) && mode&fs.ModeSetgid != 0 { // units stored by earlier releases have RestrictSUIDSGID
		err = root.Chmod(name, mode&^fs.ModeSetgid)
	}
	return err
}

// undoUmask gives a new folder the permissions that it was made with, except those that a default access control list withholds.
func undoUmask(root *tree, name string, made fs.FileInfo, mode fs.FileMode) error {
	if made.Mode().Perm() == mode {
		return nil
	}
	allowed, err := allowedIn(root, name) // it has inherited that list
	if err != nil {
		return err
	}
	return setPermissions(root, name, mode&allowed)
}
