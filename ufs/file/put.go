package file

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"syscall"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

var errDisplaced = &ufs.Reason{Errno: syscall.EAGAIN, Text: "another try of this write took its place", Temporary: true}

// PutFile implements [ufs.Changer].
func (u *UFS) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	same := func(root *tree, name string, found fs.FileInfo) bool { return holds(root, name, found, content) }
	return u.put(ctx, d, same, func(root *tree, hidden string, d ufs.Draft) (fs.FileInfo, error) {
		f, err := root.OpenFile(hidden, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		if _, err := f.Write(content); err != nil {
			return nil, err
		}
		if err := touch(root, hidden, d.ModTime); err != nil {
			return nil, err
		}
		written, err := f.Stat()
		if err != nil || names(written) == 0 {
			return nil, errDisplaced
		}
		if !d.Edit {
			if err := u.dress(root, f, hidden, written, d); err != nil {
				return nil, err
			}
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		return written, f.Close()
	})
}

// PutLink implements [ufs.Linker].
func (u *UFS) PutLink(ctx context.Context, d ufs.Draft, target string) (ufs.Version, error) {
	target = ufs.Unescape(target)
	same := func(root *tree, name string, _ fs.FileInfo) bool {
		now, err := root.Readlink(name)
		return err == nil && now == target
	}
	info, err := u.put(ctx, d, same, func(root *tree, hidden string, d ufs.Draft) (fs.FileInfo, error) {
		if err := root.Symlink(target, hidden); err != nil {
			return nil, err
		}
		return nil, touch(root, hidden, d.ModTime)
	})
	return info.Version, err
}

// put has write make a hidden file, which it describes unless it is a link, and gives that the draft's name. same tells the result of an earlier try.
func (u *UFS) put(ctx context.Context, d ufs.Draft, same func(*tree, string, fs.FileInfo) bool, write func(*tree, string, ufs.Draft) (fs.FileInfo, error)) (info ufs.Info, err error) {
	err = u.change(ctx, "put", d.Name, func(root *tree, name string) (err error) {
		d.Name = name
		hidden, err := ufs.StagedFor(d)
		if err != nil {
			return err
		}
		found, err := look(root, name)
		switch {
		case err != nil:
			return err
		case found == nil || u.is(root, name, found, d.Over) || u.interrupted(root, found, d):
		case !d.Strict && same(root, name, found):
			info = u.describeEntry(name, found)
			_ = root.Remove(hidden) // what an earlier try has replaced, if it died then
			return syncParent(root, name)
		default:
			return syscall.EEXIST
		}
		if err = makeRoom(root, hidden); err != nil {
			return err
		}
		written, err := write(root, hidden, d)
		if err == nil {
			info, err = u.place(ctx, root, hidden, written, d)
		}
		if err != nil && ufs.Errno(err) != syscall.EAGAIN && !overwrites(root, hidden) { // EAGAIN: the name is another try's
			_ = discard(root, hidden) // or Cancel does
		}
		return err
	})
	return info, err
}

// holds says whether a file has exactly these bytes.
func holds(root *tree, name string, found fs.FileInfo, content []byte) bool {
	if !found.Mode().IsRegular() || found.Size() != int64(len(content)) {
		return false
	}
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, found.Size()+1))
	return err == nil && bytes.Equal(data, content)
}

// makeRoom makes the folders above a hidden name, and removes what an earlier try left under it.
func makeRoom(root *tree, hidden string) error {
	if err := makeDirs(root, ufs.Parent(hidden), 0o755); err != nil {
		return err
	}
	if err := root.Remove(hidden); ufs.Errno(err) != syscall.ENOENT {
		return err
	}
	return nil
}

// discard removes a hidden file for good: a power cut does not bring it back.
func discard(root *tree, hidden string) error {
	if err := root.Remove(hidden); err != nil {
		return err
	}
	return syncParent(root, hidden)
}

// proceed is [ufs.Proceed] right before a change of a name.
func (u *UFS) proceed(ctx context.Context, name string) error {
	if ufs.Proceed(ctx) != nil {
		return &fs.PathError{Op: "rename", Path: u.path(name), Err: &ufs.Reason{Errno: syscall.ECANCELED, Cause: ctx.Err()}}
	}
	return nil
}

// place gives a hidden file the name of a draft. written describes the file that the caller means, unless that is a link.
func (u *UFS) place(ctx context.Context, root *tree, hidden string, written fs.FileInfo, d ufs.Draft) (ufs.Info, error) {
	before, err := root.Lstat(hidden)
	if err != nil {
		return ufs.Info{}, err
	}
	if written != nil && !u.sameFile(before, written) {
		return ufs.Info{}, errDisplaced
	}
	if written == nil {
		if err := u.giveNew(root, hidden, before, d.Owner); err != nil {
			return ufs.Info{}, err
		}
	}
	found, err := look(root, d.Name)
	if err == nil {
		err = u.proceed(ctx, d.Name) // then the next try, which begins by removing the hidden file, has not begun
	}
	switch {
	case err != nil:
	case found == nil && d.NeedsTarget():
		err = syscall.ESTALE
	case d.Edit && found != nil && (u.isFile(root, d.Name, found, d.Over) || u.interrupted(root, found, d)):
		return u.edit(ctx, root, hidden, before, found, d)
	case d.Edit && (found == nil || u.is(root, d.Name, found, d.Over)): // there is no file to keep anything of
		d.Edit = false
		if err = u.dressNamed(root, hidden, before, d); err == nil {
			return u.place(ctx, root, hidden, written, d)
		}
	case found == nil:
		err = renameIn(root, hidden, d.Name, unix.RENAME_NOREPLACE)
	case u.is(root, d.Name, found, d.Over):
		err = u.exchange(root, hidden, d.Name, found, d.Strict)
	default:
		err = syscall.EEXIST
	}
	if err != nil {
		return ufs.Info{}, err
	}
	return u.describeMoved(root, d.Name, before), nil
}

// exchange puts a hidden file in the place of the one that was found. Where the file system can swap two names, it looks at what it
// has taken away, and puts that back if another program was quicker.
func (u *UFS) exchange(root *tree, hidden, name string, found fs.FileInfo, strict bool) error {
	switch err := renameUnsynced(root, hidden, name, unix.RENAME_EXCHANGE); err {
	case nil:
	case unix.EINVAL, unix.ENOSYS, unix.EOPNOTSUPP:
		return renameIn(root, hidden, name, 0)
	case unix.ENOENT:
		if strict {
			return syscall.ESTALE
		}
		return renameIn(root, hidden, name, unix.RENAME_NOREPLACE)
	default:
		return err
	}
	if taken, err := root.Lstat(hidden); err != nil || u.equal(versionOf(taken), versionOf(found)) {
		_ = root.Remove(hidden) // or Sweep does
		return syncRename(root, hidden, name)
	}
	if err := renameIn(root, hidden, name, unix.RENAME_EXCHANGE); err != nil {
		return err
	}
	return syscall.EEXIST
}
