package file

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// version is what names the content of a file: a [ufs.Version], taken apart.
type version struct {
	inode                   uint64
	size, modified, changed int64 // bytes; nanoseconds
}

// versionOf names the content that a stat describes.
func versionOf(info fs.FileInfo) ufs.Version {
	s := info.Sys().(*syscall.Stat_t)
	return ufs.Version(fmt.Sprintf("%d:%d:%d:%d", s.Ino, s.Size, s.Mtim.Nano(), s.Ctim.Nano()))
}

func parseVersion(v ufs.Version) (p version, ok bool) {
	n, err := fmt.Sscanf(string(v), "%d:%d:%d:%d", &p.inode, &p.size, &p.modified, &p.changed)
	return p, n == 4 && err == nil
}

// InodeOf is the number of the inode that a version is of.
func InodeOf(v ufs.Version) (inode uint64, ok bool) {
	p, ok := parseVersion(v)
	return p.inode, ok
}

// FileOf implements [ufs.HardLinker].
func (u *UFS) FileOf(v ufs.Version) string {
	inode, _, _ := strings.Cut(string(v), ":")
	return inode
}

// unchanged reports whether two versions name the same bytes. Inode numbers say nothing where the file system makes them up.
func (u *UFS) unchanged(old, now ufs.Version) bool {
	if old == now {
		return true
	}
	a, ok := parseVersion(old)
	b, okNow := parseVersion(now)
	if !u.inventsInodes {
		return false
	}
	a.inode, b.inode = 0, 0
	return ok && okNow && a == b
}

// Unchanged implements [ufs.Comparer]. A change of attributes (ctime) alone is one of the mode, the owner or the links, if one of
// these tells so; else a program may have written the file and set its time back.
func (u *UFS) Unchanged(_ context.Context, name string, old, now ufs.Info) bool {
	a, ok := parseVersion(old.Version)
	b, okNow := parseVersion(now.Version)
	if !ok || !okNow {
		return false
	}
	if u.inventsInodes {
		a.inode, b.inode = 0, 0
	}
	explained := old.Mode.Perm() != now.Mode.Perm() || old.Owner != now.Owner || old.Group != now.Group || u.linked(name)
	if explained {
		a.changed, b.changed = 0, 0
	}
	return a == b
}

// linked reports whether a file has several names: then one of them was made, or is gone.
func (u *UFS) linked(name string) bool {
	u.mu.RLock()
	defer u.mu.RUnlock()
	info, err := u.mu.root.Stat(name)
	return err == nil && info.Sys().(*syscall.Stat_t).Nlink > 1
}

// fuseMagic is how statfs names a file system in user space. Those number inodes as they are asked for (sshfs), and
// otherwise after each mount.
const fuseMagic = 0x65735546

func inventsInodes(path string) bool {
	var s syscall.Statfs_t
	return syscall.Statfs(path, &s) == nil && s.Type == fuseMagic
}
