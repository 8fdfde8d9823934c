package diff

import (
	"cmp"
	"io/fs"
	"strconv"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// NeedsDescription reports whether the store may have other attributes of an entry than its inode.
func NeedsDescription(n *metastore.Inode, info ufs.Info, lookup bool) bool {
	switch {
	case n.Persistence != metastore.Persisted || n.MountID != 0:
		return false
	case n.Dir != info.Dir || n.Version != string(info.Version):
		return true
	case n.Described == metastore.NamespaceOnly:
		return false
	case n.Dir:
		return lookup || n.Described == 0
	}
	return n.Described < info.ModTime.UnixMilli()
}

// EntryOf returns an entry of a source as the namespace takes it.
func EntryOf(i ufs.Info) metastore.Entry {
	e := metastore.Entry{
		Name: i.Name, Dir: i.Dir, Length: i.Size, Mode: modeBitsOf(i), Owner: i.Owner, Group: i.Group,
		Version: string(i.Version), Weak: i.Weak, Archived: i.Archived, FollowedLink: i.FollowedLink,
	}
	if !i.ModTime.IsZero() {
		e.ModTime = cmp.Or(i.ModTime.UnixMilli(), 1) // 0 would be no time at all
	}
	if !i.Described.IsZero() {
		e.Described, e.Attributes = i.Described.UnixMilli(), entryAttributesOf(i.Attributes)
	}
	return e
}

// entryAttributesOf makes no device or pipe of a link: whoever can write to a bucket could ask for any.
func entryAttributesOf(a *ufs.Attributes) *metastore.EntryAttributes {
	if a == nil || wire.IsSpecial(a.Link) {
		return nil
	}
	e := &metastore.EntryAttributes{Xattr: a.Xattr, Link: a.Link}
	if a.HasMode {
		e.Mode = &a.Mode
	}
	if !a.ModTime.IsZero() {
		e.ModTime, e.ModNanos = new(a.ModTime.UnixMilli()), int64(a.ModTime.Nanosecond())%int64(time.Millisecond)
	}
	return e
}

// OwnModeXattr has the mode of a directory, in octal, while its folder on the host gives less.
const OwnModeXattr = "goosefs.mode"

// modeBitsOf is the mode of an entry, as the namespace has modes.
func modeBitsOf(i ufs.Info) uint32 {
	mode := uint32(i.Mode.Perm())
	if i.Mode&fs.ModeSticky != 0 {
		mode |= syscall.S_ISVTX
	}
	if i.Dir && i.Mode&fs.ModeSetgid != 0 {
		mode |= syscall.S_ISGID
	}
	return mode
}

// narrowed is the mode of a directory, less what its folder denies to the group and to others.
func narrowed(own, folder uint32) uint32 {
	return own&^(0o077&^folder) | folder&(syscall.S_ISVTX|syscall.S_ISGID)
}

// FollowedMode returns the mode that a directory gets by its entry in a source, and the mode that it would have without that.
func FollowedMode(m metastore.Mount, n *metastore.Inode, now ufs.Info) (mode, own uint32) {
	if own = n.Mode; scheme.Folder(m.UFS) == "" || n.ACL != nil {
		return own, own
	}
	if kept, err := strconv.ParseUint(string(n.Xattr[OwnModeXattr]), 8, 32); err == nil {
		own |= uint32(kept) & 0o077
	}
	return narrowed(own, modeBitsOf(now)), own
}
