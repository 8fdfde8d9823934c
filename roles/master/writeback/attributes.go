package writeback

import (
	"bytes"
	"context"
	"maps"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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

// usualFileMode is that of a file whose mode has not been read.
const usualFileMode = 0o644

// merger keeps the attributes of an object where its inode has only defaults, because they were never read, or has what another program
// has changed since. The bucket shows it the stored ones right before it replaces them.
type merger struct {
	inode ufs.Attributes
	dir   bool

	unread     bool
	untouched  bool // no program has changed an attribute in the namespace
	chmod      bool // a record says that one has set the mode
	writesTime bool

	differs bool // the object has, or may have, other attributes than the inode
}

// merge returns the stored attributes with what programs have changed. A record names only the first of several changes, so a value also
// counts as changed if it is not the default.
func (m *merger) merge(stored ufs.Info) ufs.Attributes {
	a, old := m.inode, stored.Attributes
	switch usual := m.dir && a.Mode == usualDirMode || !m.dir && a.Mode == usualFileMode; {
	case old == nil:
	case m.untouched:
		if a.Xattr = old.Xattr; old.HasMode {
			a.Mode = old.Mode
		}
	case m.unread:
		if usual && old.HasMode && !m.chmod {
			a.Mode = old.Mode
		}
		if !m.writesTime && !old.ModTime.IsZero() && a.ModTime.Unix() == stored.ModTime.Unix() {
			a.ModTime = old.ModTime
		}
		if all := maps.Clone(old.Xattr); all != nil {
			maps.Copy(all, a.Xattr)
			a.Xattr = all
		}
	}
	m.differs = a.Mode != m.inode.Mode || !a.ModTime.Equal(m.inode.ModTime) || !maps.EqualFunc(a.Xattr, m.inode.Xattr, bytes.Equal)
	return a
}

// described corrects the result of a request, so that the next listing reads the attributes that the inode lacks.
func (m *merger) described(info ufs.Info) ufs.Info {
	if m != nil && m.differs {
		info.Described = time.Time{}
	}
	return info
}

// mergeInto has the edit of a draft merge its attributes, which are those of an inode. It returns nil if there is nothing to merge.
func mergeInto(d *ufs.Draft, n *metastore.Inode) *merger {
	if !d.Edit || d.Attributes == nil {
		return nil
	}
	m := &merger{inode: *d.Attributes, unread: n.Described <= 0, untouched: n.ChangeTime == 0, chmod: d.Chmod || n.Edit.SetsMode(), writesTime: true}
	m.differs, d.Update = m.unread, m.merge // an upload that was begun earlier does not call it
	return m
}

// twinTries is how often the put of a hard link looks for the object of another name, which may be replaced at that moment.
const twinTries = 2

// inherit tells a bucket which object the put of a task keeps all but the bytes of.
func (t *try) inherit(s store, k *task, d *ufs.Draft) *merger {
	if k.From != "" && !k.IsCopy() {
		d.Before = object(k.From, k.Source)
	}
	if !s.Copies() {
		return nil
	}
	n, err := t.inodeOf(k)
	if known := false; err != nil { // the next version will inherit from this one
		if n, known = t.Store.Successor(k.Record); !known {
			return nil
		}
	}
	if !d.Edit && n.Linked {
		twin := t.Store.StoredTwin(&n)
		d.Edit, d.Before, n.Described = twin.Version != "", object(twin.Name, twin.Stored), twin.Described
		d.Before.Strict = k.Held == "" && k.failures < twinTries
	} else if !d.Edit && err == nil {
		d.Edit = t.Store.IsOldEdit(&n)
	}
	return mergeInto(d, &n)
}

// attributeUpdater is an [ufs.AttributeKeeper] that shows the stored attributes before it replaces them.
type attributeUpdater interface {
	UpdateAttributes(ctx context.Context, o ufs.Object, update func(stored ufs.Info) ufs.Attributes) (ufs.Info, error)
}

// storeAttributes gives an object the attributes of its inode.
func (t *try) storeAttributes(keeper ufs.AttributeKeeper, k *task, a ufs.Attributes) (ufs.Info, error) {
	file := object(k.Name, k.Over)
	updater, able := keeper.(attributeUpdater)
	if n, _, err := t.Store.Get(k.File); !able || err != nil || n.Described != 0 {
		return keeper.ReplaceAttributes(t.ctx, file, a)
	}
	m := &merger{inode: a, dir: k.Dir, unread: true, chmod: k.HasMode, writesTime: k.ModTime != 0}
	info, err := updater.UpdateAttributes(t.ctx, file, m.merge)
	return m.described(info), err
}

// followDenials takes from a file in the namespace the rights that a folder has withheld from it, as by a default access control list. That
// is a command of its own, once the put has ended: a mount may have to send its queue first.
func (t *try) followDenials(s store, k *task, stored ufs.Info) {
	denied := uint32(modeOf(k.Record)&^stored.Mode) & 0o077
	if _, folder := s.plain.(ufs.Chowner); !folder || denied == 0 || stored.Mode == 0 || k.Edit != metastore.NoEdit || !t.Store.TakesDenials() {
		return
	}
	l, m, file, put := t.log, t.mount, k.File, t.pathOf(k.Record)
	l.running.Go(func() {
		if l.AwaitPath(l.ctx, m, put) != nil {
			return
		}
		n, at, err := l.Store.Get(file)
		if err != nil { // a later version has another id
			r, _ := l.Store.Resolve(put)
			if r.Inode == nil || r.Inode.Dir {
				return
			}
			n, at = *r.Inode, put
		}
		now, err := l.modeInStore(m, at)
		if deny := denied &^ now; err == nil && n.Mode&deny != 0 && n.ACL == nil { // a chmod may have followed
			_, _ = l.Leader.ProposeReserved(l.ctx, metastore.SetAttribute{Header: l.Leader.Header(), Path: at, IfID: n.ID, Deny: deny, FromSource: true}, at) // the file may be gone
		}
	})
}

func (l *Log) modeInStore(m metastore.Mount, path string) (mode uint32, err error) {
	if err := l.AwaitPath(l.ctx, m, path); err != nil {
		return 0, err
	}
	err = l.Leader.UseSource(m, func(u ufs.UFS) error {
		info, err := u.Stat(l.ctx, nameIn(m, path))
		mode = uint32(info.Mode.Perm())
		return err
	})
	return mode, err
}

// What S3 clients put through the proxy reaches a bucket as they have put it: with its headers and tags, and without markers for the
// directories that its key implies.

// headers are those that the client has given the file of a task; nil if it came another way.
func (t *try) headers(k *task) *ufs.Headers {
	if held := k.HeldPut().Description; held != nil {
		return headersOf(held)
	}
	n, _, err := t.Store.Get(k.File)
	if err != nil || n.Description() == nil {
		return nil // if it is gone, a later record replaces or removes it
	}
	return headersOf(n.Description())
}

func headersOf(description []byte) *ufs.Headers {
	return headersIn(wire.DecodeDescription(description))
}

func headersIn(d *clusterpb.ObjectDescription) *ufs.Headers {
	if !d.GetPut() {
		return nil
	}
	h := &ufs.Headers{Fields: map[string]string{}, Tags: d.GetTags()}
	for name, value := range d.GetHeaders() {
		h.Fields[name] = string(value)
	}
	return h
}

// implied reports whether the store needs nothing of the directory of a task but the keys below it.
func (t *try) implied(s store, k *task) bool {
	if _, bucket := s.plain.(ufs.HeaderKeeper); !bucket {
		return false
	}
	n, _, err := t.Store.Get(k.File)
	if err != nil || !n.MadeForKeys() {
		return false
	}
	parent, _, err := t.Store.Get(n.ParentID)
	return err == nil && n.Implied(&parent, n.Owner, n.Group)
}

// madeForKeys reports whether the directory of a task may never have been in the store.
func (t *try) madeForKeys(k *task) bool {
	n, _, err := t.Store.Get(k.File)
	return err == nil && n.MadeForKeys()
}
