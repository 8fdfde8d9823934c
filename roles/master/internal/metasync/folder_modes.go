package metasync

import (
	"context"
	"io/fs"
	"strconv"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/nspath"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// OwnModeXattr has the mode of a directory, in octal, while its folder on the host gives less.
const OwnModeXattr = "goosefs.mode"

// modeBitsOf is the mode of an entry, as the namespace has modes.
func modeBitsOf(i ufs.Info) uint32 {
	if i.Mode&fs.ModeSticky != 0 {
		return uint32(i.Mode.Perm()) | syscall.S_ISVTX
	}
	return uint32(i.Mode.Perm())
}

// narrowed is the mode of a directory, less what its folder denies to the group and to others.
func narrowed(own, folder uint32) uint32 { return own&^(0o077&^folder) | folder&syscall.S_ISVTX }

// followedMode returns the mode that a directory gets by its entry in a source, and the mode that it would have without that.
func followedMode(m metastore.Mount, n *metastore.Inode, now ufs.Info) (mode, own uint32) {
	if own = n.Mode; scheme.Folder(m.UFS) == "" || n.ACL != nil {
		return own, own
	}
	if kept, err := strconv.ParseUint(string(n.Xattr[OwnModeXattr]), 8, 32); err == nil {
		own |= uint32(kept) & 0o077
	}
	return narrowed(own, modeBitsOf(now)), own
}

// followMode closes a known directory as far as its local folder was closed, and opens it again with that. It never gives more than the
// directory had: somebody may have closed it in the namespace alone.
func (l *Syncer) followMode(ctx context.Context, look *writeback.Look, dir metastore.Resolution, now ufs.Info) error {
	if scheme.Folder(dir.Mount.UFS) == "" || !l.leader.KnowsFormat(2) {
		return nil
	}
	at := nspath.Child(dir.Path, now.Name)
	r, err := l.store.Resolve(at)
	n := r.Inode
	if err != nil || n == nil || r.Pending || !n.Dir || n.MountID != 0 || NotInUFS(*n) {
		return err
	}
	mode, own := followedMode(dir.Mount, n, now)
	if mode == n.Mode {
		return nil
	}
	set := metastore.SetAttribute{Header: l.leader.Header(), Path: at, IfID: n.ID, Mode: &mode, FromSource: true, RemoveXattr: []string{OwnModeXattr}}
	if own&^mode != 0 {
		set.SetXattr, set.RemoveXattr = map[string][]byte{OwnModeXattr: strconv.AppendUint(nil, uint64(own), 8)}, nil
	}
	return look.Tell(ctx, func(settled func(string) bool) (err error) {
		if !settled(at) {
			_, err = l.leader.Propose(ctx, set, at)
		}
		return err
	})
}
