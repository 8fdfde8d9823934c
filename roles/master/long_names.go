package master

import (
	"errors"
	"path"
	"strings"

	"goosefs/metastore"
	"goosefs/ufs"
)

// checkName refuses a new path that is too long for its under file system, which would never take what is written there.
func (m *Master) checkName(op, p string, dir bool) error {
	p = path.Clean(p)
	mount := m.store.MountAt(p)
	if mount.ID == 0 {
		return nil
	}
	src, err := m.sources.get(mount)
	if err != nil {
		return nil // the write-back log reports that
	}
	name := strings.Trim(strings.TrimPrefix(p, mount.Path), "/")
	if dir {
		name += "/"
	}
	var refusal error
	_ = src.use(func(u ufs.UFS) error {
		if checker, able := u.(ufs.NameChecker); able {
			refusal = checker.CheckName(op, name)
		}
		return nil
	})
	if reason, ok := errors.AsType[*ufs.Reason](refusal); ok {
		return &metastore.Error{Text: p + " is too long: " + reason.Text, Err: pathErr(op, p, reason.Errno)}
	}
	return refusal
}
