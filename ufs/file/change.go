package file

import (
	"context"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

var (
	_ ufs.Changer     = (*UFS)(nil)
	_ ufs.Attributer  = (*UFS)(nil)
	_ ufs.Chowner     = (*UFS)(nil)
	_ ufs.HardLinker  = (*UFS)(nil)
	_ ufs.Linker      = (*UFS)(nil)
	_ ufs.EditChecker = (*UFS)(nil)
)

// change runs f on a name that is to be changed. f gets it with the links above it resolved, and never one in its last element.
func (u *UFS) change(ctx context.Context, op, name string, f func(root *tree, name string) error) error {
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return err
	}
	if err := ufs.Proceed(ctx); err != nil {
		return ufs.Ended(op, u.path(name), err)
	}
	u.mu.RLock()
	root, mounted := u.mu.root, u.mu.info
	u.mu.RUnlock()
	// "It is gone" is a success for some changes, so the folder must be the one that was mounted.
	if now, err := os.Stat(u.base); err != nil || !os.SameFile(now, mounted) {
		if root, err = u.renew(op); err != nil {
			return err
		}
	}
	err = f(root, u.resolved(root, name))
	if reason, ok := err.(*ufs.Reason); ok {
		return &fs.PathError{Op: op, Path: u.path(name), Err: reason}
	}
	return u.explain(op, name, err)
}

// resolved is a name without the absolute links above it, which a [tree] refuses.
func (u *UFS) resolved(root *tree, name string) string {
	if _, err := root.Stat(localParent(name)); leadsOut(err) {
		if dir, ok := u.inside(root, ufs.Parent(name)); ok {
			return path.Join(dir, ufs.Base(name))
		}
	}
	return name
}

func missing(err error) bool {
	errno := ufs.Errno(err)
	return errno == syscall.ENOENT || errno == syscall.ENOTDIR
}

// look describes what has a name, a link as such; nil if nothing does.
func look(root *tree, name string) (fs.FileInfo, error) {
	found, err := root.Lstat(name)
	if missing(err) {
		return nil, nil
	}
	return found, err
}

func isLink(found fs.FileInfo) bool { return found.Mode()&fs.ModeSymlink != 0 }

// follow describes what was found under a name as a listing does. A link that leads nowhere is itself.
func (u *UFS) follow(root *tree, name string, found fs.FileInfo) (string, fs.FileInfo) {
	if isLink(found) {
		if target, ok := u.inside(root, name); ok {
			if info, err := root.Stat(target); err == nil {
				return target, info
			}
		}
	}
	return name, found
}

// is says whether what was found under a name has a version. A link has its own, and that of the file which it leads to.
func (u *UFS) is(root *tree, name string, found fs.FileInfo, v ufs.Version) bool {
	return !found.IsDir() && u.equal(versionOf(found), v) || u.isFile(root, name, found, v)
}

// isFile reports whether what was found is, or leads to, a regular file of a version.
func (u *UFS) isFile(root *tree, name string, found fs.FileInfo, v ufs.Version) bool {
	_, found = u.follow(root, name, found)
	return found.Mode().IsRegular() && u.equal(versionOf(found), v)
}

// equal says whether two versions are one for a condition: a move and a change of permissions keep it.
func (u *UFS) equal(v, w ufs.Version) bool {
	a, ok := parseVersion(v)
	b, okToo := parseVersion(w)
	return ok && okToo && u.alike(a, b)
}

func (u *UFS) alike(a, b version) bool {
	return a.size == b.size && a.modified == b.modified && (a.inode == b.inode || u.inventsInodes)
}

// describeEntry is describe, also for a link as such.
func (u *UFS) describeEntry(name string, found fs.FileInfo) ufs.Info {
	if info, err := u.describe(name, found); err == nil {
		return info
	}
	return ufs.Info{Name: ufs.EscapeText(ufs.Base(name)), Size: found.Size(), ModTime: found.ModTime(), Mode: found.Mode().Perm(), Version: versionOf(found)}
}

// describeMoved describes a file that has just got a name. What another program has made of it since is not taken for it.
func (u *UFS) describeMoved(root *tree, name string, before fs.FileInfo) ufs.Info {
	if after, err := root.Lstat(name); err == nil {
		if !isLink(before) {
			_, after = u.follow(root, name, after)
		}
		if u.equal(versionOf(after), versionOf(before)) {
			return u.describeEntry(name, after)
		}
	}
	return u.describeEntry(name, before)
}

// PutDir implements [ufs.Changer].
func (u *UFS) PutDir(ctx context.Context, name string, mode fs.FileMode) error {
	return u.PutDirFor(ctx, name, mode, ufs.Owner{})
}

// PutDirFor implements [ufs.Chowner].
func (u *UFS) PutDirFor(ctx context.Context, name string, mode fs.FileMode, owner ufs.Owner) error {
	return u.change(ctx, "mkdir", name, func(root *tree, name string) error {
		found, err := look(root, name)
		if err != nil {
			return err
		}
		if found == nil {
			return makeDir(root, name, mode.Perm(), func(made fs.FileInfo) error { return u.giveNew(root, name, made, owner) })
		}
		if _, found = u.follow(root, name, found); !found.IsDir() {
			return syscall.EEXIST
		}
		return nil
	})
}

// makeDirs makes a folder, and those above it with permissions 0755, where they are missing.
func makeDirs(root *tree, name string, mode fs.FileMode) error {
	return makeDir(root, name, mode, func(fs.FileInfo) error { return nil })
}

// makeDir is makeDirs, and calls finish if it has made the folder itself.
func makeDir(root *tree, name string, mode fs.FileMode, finish func(made fs.FileInfo) error) error {
	if name == "" {
		return nil
	}
	found, err := root.Stat(name)
	if ufs.Errno(err) == syscall.ENOENT {
		if err := makeDirs(root, ufs.Parent(name), 0o755); err != nil {
			return err
		}
		if err = root.Mkdir(name, mode); err == nil {
			made, err := root.Lstat(name)
			if err == nil {
				err = finish(made)
			}
			if err == nil {
				err = undoUmask(root, name, made, mode)
			}
			if err != nil {
				return err
			}
			return syncParent(root, name)
		}
		if ufs.Errno(err) == syscall.EEXIST { // another call was quicker, or a link leads nowhere
			if found, err = root.Stat(name); missing(err) {
				err = syscall.ENOTDIR
			}
		}
	}
	if err == nil && !found.IsDir() {
		return syscall.ENOTDIR
	}
	return err
}

// SetAttributes implements [ufs.Attributer]. A link that is named by its own version keeps its permissions.
func (u *UFS) SetAttributes(ctx context.Context, o ufs.Object, mode *fs.FileMode, modified time.Time) (info ufs.Info, err error) {
	set := func(root *tree, name string) error {
		found, err := root.Lstat(name)
		if err != nil {
			return err
		}
		if !u.retimed(versionOf(found), o.Version, modified) {
			name, found = u.follow(root, name, found)
		}
		if found.IsDir() != (o.Version == "") || !found.IsDir() && !u.retimed(versionOf(found), o.Version, modified) {
			return syscall.ESTALE
		}
		if mode != nil && !isLink(found) && found.Mode().Perm() != mode.Perm() { // even the same one makes another version
			if err := setPermissions(root, name, *mode); err != nil {
				return err
			}
		}
		if !found.ModTime().Equal(modified) {
			if err := touch(root, name, modified); err != nil {
				return err
			}
		}
		after, err := root.Lstat(name)
		if err != nil {
			return err
		}
		if !found.IsDir() && !u.retimed(versionOf(after), versionOf(found), modified) {
			after = found // another program has changed it since
		}
		info = u.describeEntry(o.Name, after)
		return nil
	}
	if o.Name == "" {
		err = u.within(ctx, "setattr", "", set)
	} else {
		err = u.change(ctx, "setattr", o.Name, set)
	}
	return info, err
}

// touch sets the time of the last change, unless it is zero. It follows no link.
func touch(root *tree, name string, modified time.Time) error {
	if modified.IsZero() {
		return nil
	}
	at, err := unix.TimeToTimespec(modified)
	if err != nil {
		return err
	}
	return root.Touch(name, at)
}
