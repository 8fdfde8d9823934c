package core

import (
	"errors"
	"path"
	"strings"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// CheckName refuses a new path that its under file system would never take, such as one that is too long.
func (co *Core) CheckName(op, p string, dir bool) error {
	p = path.Clean(p)
	mount := co.Store.MountAt(p)
	if mount.ID == 0 {
		return nil
	}
	src, err := co.Sources.Get(mount)
	if err != nil {
		return nil // the write-back log reports that
	}
	name := strings.Trim(strings.TrimPrefix(p, mount.Path), "/")
	if dir {
		name += "/"
	}
	var refusal error
	_ = src.Use(func(u ufs.UFS) error {
		if checker, able := u.(ufs.NameChecker); able {
			refusal = checker.CheckName(op, name)
		}
		return nil
	})
	if reason, ok := errors.AsType[*ufs.Reason](refusal); ok {
		fault := " cannot be stored: "
		if reason.Errno == syscall.ENAMETOOLONG {
			fault = " is too long: "
		}
		return &metastore.Error{Text: p + fault + reason.Text, Err: metastore.PathError(op, p, reason.Errno)}
	}
	return refusal
}
