package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// Stat describes a file or folder; a symbolic link is what it leads to.
func (u *UFS) Stat(ctx context.Context, name string) (info ufs.Info, err error) {
	name, err = u.clean("stat", name)
	if err != nil {
		return ufs.Info{}, err
	}
	err = u.within(ctx, "stat", name, func(root *tree, local string) error {
		found, err := root.Stat(local)
		if err != nil {
			return err
		}
		if info, err = u.describe(name, found); err != nil {
			return err
		}
		if own, err := os.Lstat(filepath.Join(u.base, name)); name != "" && err == nil && isLink(own) {
			info.Mode, info.FollowedLink = u.modeOfLink(name, found), u.targetOf(root, name)
		}
		return nil
	})
	return info, err
}

// List yields what a folder holds, except unfinished objects. Special files, links
// that lead nowhere, out of the folder or to a folder above themselves, and names that
// [ufs.EscapeElement] refuses have [ufs.Info.Omitted].
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		dir, err := u.openDir(ctx, name)
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		defer dir.close()
		for {
			if err := ctx.Err(); err != nil {
				yield(ufs.Info{}, ufs.Ended("list", u.path(dir.name), err))
				return
			}
			entries, err := dir.file.ReadDir(512)
			for _, entry := range entries {
				info, skip, err := dir.look(entry)
				if err != nil {
					yield(ufs.Info{}, err)
					return
				}
				if !skip && !yield(info, nil) {
					return
				}
			}
			if err == io.EOF {
				return
			}
			if err != nil {
				yield(ufs.Info{}, u.explain("list", dir.name, err))
				return
			}
		}
	}
}

// folder is a directory being listed.
type folder struct {
	u     *UFS
	name  string
	base  *tree // the mount
	here  *tree // the folder itself: its entries are one step away
	file  *os.File
	above []fs.FileInfo // the folder and those above it
}

func (u *UFS) openDir(ctx context.Context, name string) (*folder, error) {
	name, err := u.clean("list", name)
	if err != nil {
		return nil, err
	}
	// A folder that was removed while it is held open reads as empty: look first.
	if _, err := u.renew("list"); err != nil {
		return nil, err
	}
	d := &folder{u: u, name: name}
	err = u.within(ctx, "list", name, func(root *tree, local string) error {
		here, err := root.OpenFolder(local)
		if err != nil {
			return err
		}
		file, err := here.Open(".")
		if err != nil {
			here.Close()
			return err
		}
		d.base, d.here, d.file = root, here, file
		return nil
	})
	if err != nil {
		return nil, err
	}
	return d, nil
}

func (d *folder) close() {
	d.file.Close()
	d.here.Close()
}

// look describes one entry, or says that it is to be left out.
func (d *folder) look(entry fs.DirEntry) (info ufs.Info, skip bool, err error) {
	element := entry.Name()
	if unfinished(element) {
		return info, true, nil
	}
	shown, why := ufs.EscapeElement(element)
	if why != "" {
		d.u.warn("a name cannot be shown", "folder", d.u.path(d.name), "name", element)
		return d.omitted("", d.name, why), false, nil
	}
	name := element
	if d.name != "" {
		name = d.name + "/" + element
	}
	var found fs.FileInfo
	if entry.Type()&fs.ModeSymlink != 0 {
		found, err = d.base.Stat(name)
		if inside, ok := "", false; leadsOut(err) {
			if inside, ok = d.u.inside(d.base, name); ok {
				found, err = d.base.Stat(inside)
			}
		}
		if err == nil && found.IsDir() && d.isAbove(found) {
			d.u.warn("a symbolic link leads to a folder above itself", "link", d.u.path(name))
			return d.omitted(shown, name, "a symbolic link to a folder above itself"), false, nil
		}
	} else {
		found, err = d.here.Lstat(element)
	}
	if err == nil {
		info, err = d.u.describe(name, found)
	}
	if err == nil {
		if entry.Type()&fs.ModeSymlink != 0 {
			info.Mode, info.FollowedLink = d.u.modeOfLink(name, found), d.u.targetOf(d.base, name)
		}
		return info, false, nil
	}
	if errors.Is(err, errHidden) { // as ENOENT, so that what is known of it is dropped
		gone := &ufs.Reason{Errno: syscall.ENOENT, Text: errHidden.Text, Object: true}
		return ufs.Info{Name: shown, Omitted: &fs.PathError{Op: "list", Path: d.u.path(name), Err: gone}}, false, nil
	}
	err = d.u.explain("list", name, err)
	switch ufs.Errno(err) {
	case syscall.ENOENT, syscall.ENOTDIR:
		if entry.Type()&fs.ModeSymlink == 0 {
			return info, true, nil // it was removed meanwhile
		}
		return d.omitted(shown, name, "a symbolic link that leads nowhere"), false, nil
	case syscall.EACCES, syscall.ELOOP, syscall.EIO:
		d.u.warn("an entry cannot be read", "path", d.u.path(name), "err", err)
		return ufs.Info{Name: shown, Omitted: err}, false, nil
	}
	return info, false, err
}

// omitted is an entry that cannot be shown.
func (d *folder) omitted(element, name, why string) ufs.Info {
	return ufs.Info{Name: element, Omitted: &fs.PathError{Op: "list", Path: d.u.path(name), Err: &ufs.Reason{Errno: syscall.EACCES, Text: why, Object: true}}}
}

// isAbove reports whether a folder is the listed one or above it, so that a link to it would never end.
func (d *folder) isAbove(target fs.FileInfo) bool {
	if d.above == nil {
		for name := d.name; ; name = ufs.Parent(name) {
			local := name
			if name == "" {
				local = "."
			}
			if info, err := d.base.Stat(local); err == nil {
				d.above = append(d.above, info)
			}
			if name == "" {
				break
			}
		}
	}
	for _, info := range d.above {
		if os.SameFile(info, target) {
			return true
		}
	}
	return false
}

// Open reads a part of one version of a file.
func (u *UFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	name, err := u.clean("open", name)
	if err != nil {
		return nil, err
	}
	file, err := u.openRange(ctx, name, v, off, n)
	if err != nil {
		return nil, err
	}
	return &ufs.Exact{
		Op: "read", Path: u.path(name), Length: n,
		Body: &section{ctx: ctx, u: u, name: name, file: file, off: off, left: n},
		End:  func() error { return u.still(name, v, file) },
	}, nil
}

// openRange opens the file of a clean name, if it is of version v and holds the range.
func (u *UFS) openRange(ctx context.Context, name string, v ufs.Version, off, n int64) (file *os.File, err error) {
	const op = "open"
	if v == "" {
		return nil, &fs.PathError{Op: op, Path: u.path(name), Err: &ufs.Reason{Errno: syscall.EINVAL, Text: "no version was asked for"}}
	}
	err = u.within(ctx, op, name, func(root *tree, local string) error {
		file, err = u.openRegular(root, name, local)
		return err
	})
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil {
		err = u.same(op, name, v, info)
	}
	if err == nil {
		err = ufs.CheckRange(info.Size(), off, n)
	}
	if err != nil {
		file.Close()
		return nil, u.explain(op, name, err)
	}
	return file, nil
}

// still is ESTALE unless a file that has been read is of version v.
func (u *UFS) still(name string, v ufs.Version, file *os.File) error {
	after, err := file.Stat()
	if err != nil {
		return u.explain("read", name, err)
	}
	return u.same("read", name, v, after)
}

// openRegular opens a file, and nothing else. It looks before it opens, because to
// open a device may do something; and again after, because the name may have
// changed hands. O_NONBLOCK keeps a fifo from waiting for its writer.
func (u *UFS) openRegular(root *tree, name, local string) (*os.File, error) {
	check := func(info fs.FileInfo, err error) error {
		switch {
		case err != nil:
			return err
		case info.IsDir():
			return syscall.EISDIR
		case !info.Mode().IsRegular():
			return special("open", u.path(name), info)
		}
		return nil
	}
	if err := check(root.Stat(local)); err != nil {
		return nil, err
	}
	file, err := root.OpenFile(local, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := check(file.Stat()); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// same is ESTALE unless a stat is that of version v.
func (u *UFS) same(op, name string, v ufs.Version, info fs.FileInfo) error {
	if u.unchanged(v, versionOf(info)) {
		return nil
	}
	return &fs.PathError{Op: op, Path: u.path(name), Err: &ufs.Reason{Errno: syscall.ESTALE, Text: "the file changed"}}
}

// section is a part of an open file.
type section struct {
	ctx       context.Context
	u         *UFS
	name      string
	file      *os.File
	off, left int64
}

// Read implements io.Reader.
func (s *section) Read(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, ufs.Ended("read", s.u.path(s.name), err)
	}
	if s.left == 0 {
		return 0, io.EOF
	}
	n, err := s.file.ReadAt(p[:min(int64(len(p)), s.left)], s.off)
	s.off += int64(n)
	s.left -= int64(n)
	if err == io.EOF {
		// Shorter than it was: say that it changed rather than that it broke.
		return n, &fs.PathError{Op: "read", Path: s.u.path(s.name), Err: &ufs.Reason{Errno: syscall.ESTALE, Text: "the file was cut short while it was read"}}
	}
	return n, s.u.explain("read", s.name, err)
}

// Close implements io.Closer.
func (s *section) Close() error { return s.file.Close() }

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
