package writeback

import (
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// A folder or HDFS gets the mode and the time that a record has. A bucket ([ufs.AttributeKeeper]) replaces all attributes of an object at
// once, so it gets those that the inode has when the request is made, and a record only says that one is due.

// attributes returns what a bucket is to keep of the inode of a task, or nil. If that is not all, it notes so in the task.
func (t *try) attributes(s store, k *task) *ufs.Attributes {
	keeper := s.keeper()
	if keeper == nil {
		return nil
	}
	n, err := t.inodeOf(k)
	switch {
	case err == nil:
	case k.Link != "":
		n = metastore.Inode{Symlink: k.Link, Mode: k.Mode, ModTime: k.ModTime}
	case k.Dir && k.Held != "":
		n = metastore.Inode{Dir: true, Mode: k.Mode, ModTime: k.Time}
	default:
		return nil // a later record replaces or removes it
	}
	a := attributesOf(&n)
	if a != nil && !keeper.HasRoomFor(a.Xattr) {
		a.Xattr, k.settled.Described = nil, metastore.NamespaceOnly
	}
	return a
}

// inodeOf returns the inode of a task. That of a copy is yet to be made.
func (t *try) inodeOf(k *task) (n metastore.Inode, err error) {
	if k.IsCopy() {
		_, n, err = t.Store.PlannedCopy(k.Record)
	} else {
		n, _, err = t.Store.Get(k.File)
	}
	return n, err
}

// attributesOf is nil for what the S3 proxy has made: a bucket gets no more than its client has put.
func attributesOf(n *metastore.Inode) *ufs.Attributes {
	if n.Description() != nil && n.ChangeTime == 0 {
		return nil
	}
	modified := time.UnixMilli(n.ModTime).Add(time.Duration(n.ModNanos))
	return &ufs.Attributes{Mode: n.StoredMode(), HasMode: true, ModTime: modified, Xattr: n.UserXattr(), Link: n.Symlink}
}

// noteDescribed passes on to the log up to when the store has the attributes of a task's inode.
func (k *task) noteDescribed(info ufs.Info) {
	if k.settled.Described == 0 && !info.Described.IsZero() {
		k.settled.Described = info.Described.UnixMilli()
	}
}

// setAttributes gives up where the store refuses, as a folder does for files of other owners. The namespace keeps the attributes.
func (t *try) setAttributes(s store, k *task) error {
	stored := k.Over.Version != "" && k.Over.File == k.File // or the object is an older file, and the put of this one has the attributes
	if !k.Dir && !stored {
		return nil
	}
	request := t.attributesRequest(s, k)
	if request == nil {
		return t.noteUnchanged(s, k)
	}
	if err := t.confirm(k); err != nil {
		return err
	}
	info, err := request()
	if err == nil {
		k.settled.Version = string(info.Version)
		k.noteDescribed(info)
		return nil
	}
	verdict, gone := judge(k.Record, err), ufs.Errno(err) == syscall.ENOENT && !ufs.Retryable(err)
	if verdict == passing && !gone {
		return err
	}
	if verdict == refused && s.keeper() != nil {
		k.settled.Described = metastore.NamespaceOnly
	}
	t.Logger.Warn("an under file system keeps its own mode and time of a file", "path", t.pathOf(k.Record), "reason", err)
	return t.noteUnchanged(s, k)
}

// noteUnchanged passes on to the log the version of an object that keeps its attributes, if it is still the known one. A withheld file
// that replaces the object waits for that.
func (t *try) noteUnchanged(s store, k *task) error {
	if k.Dir {
		return nil
	}
	info, err := s.Moved(t.ctx, k.Name, ufs.Version(k.Over.Version))
	if err == nil {
		k.settled.Version = string(info.Version)
	} else if ufs.Retryable(err) {
		return err
	}
	return nil
}

// attributesRequest returns the call that carries out a change of attributes, or nil if there is none to make.
func (t *try) attributesRequest(s store, k *task) func() (ufs.Info, error) {
	file := object(k.Name, k.Over)
	if a := t.attributes(s, k); a != nil {
		return func() (ufs.Info, error) { return t.storeAttributes(s.keeper(), k, *a) }
	}
	attributer, able := s.plain.(ufs.Attributer)
	if !able {
		return nil
	}
	mode := new(modeOf(k.Record))
	if !k.HasMode {
		mode = nil
	}
	return func() (ufs.Info, error) {
		if err := t.checkLinks(s, k); err != nil {
			return ufs.Info{}, err
		}
		if c, owner := s.chowner(), ownerOf(k.Record); c != nil && owner != (ufs.Owner{}) {
			if err := c.Chown(t.ctx, file, owner); err != nil && !(k.repeated && ufs.Errno(err) == syscall.ESTALE) { // an earlier try may have set the time
				return ufs.Info{}, err
			}
		}
		return attributer.SetAttributes(t.ctx, file, mode, timeOf(k.ModTime))
	}
}
