package writeback

import (
	"bytes"
	"context"
	"maps"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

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
