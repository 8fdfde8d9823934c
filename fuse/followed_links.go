package fuse

import (
	"path"
	"path/filepath"
	"syscall"

	"goosefs/internal/client"
)

// The masters describe a symbolic link in a folder as what it leads to. A writable mount shows it as a link, so that rm -r and its like
// stop there. A link that leaves the mount's root would dangle. It stays as it is, and the masters refuse removals behind it.

// shownLinkBit is set in the number of such a link. The kernel may know the masters' number as that of a file or directory.
const shownLinkBit = 1 << 62

// showLink returns what a writable mount of a root shows for a followed link. It returns anything else unchanged.
func showLink(info client.Info, root string) client.Info {
	target := info.FollowedLink
	if target == "" {
		return info
	}
	dir := path.Dir(info.Path)
	if path.IsAbs(target) {
		target, _ = filepath.Rel(dir, target) // both are absolute
	}
	if below, err := filepath.Rel(root, dir); err != nil || !filepath.IsLocal(path.Join(below, target)) {
		return info
	}
	info.ID, info.Number = info.ID|shownLinkBit, 0
	info.Dir, info.Symlink, info.Length, info.Blocks = false, target, int64(len(target)), nil
	return info
}

// isShownLink reports whether a node is such a link. Its attributes are those of its target, so they cannot be changed.
func (n node) isShownLink() bool { return n.ino()&shownLinkBit != 0 && n.kind() == syscall.S_IFLNK }
