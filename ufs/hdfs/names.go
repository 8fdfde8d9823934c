package hdfs

import (
	"cmp"
	"context"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

var (
	_ ufs.Changer    = (*UFS)(nil)
	_ ufs.Attributer = (*UFS)(nil)
)

// Copies implements [ufs.Changer].
func (u *UFS) Copies() bool { return false }

// PutDir implements [ufs.Changer].
func (u *UFS) PutDir(ctx context.Context, name string, mode fs.FileMode) error {
	return u.repeat(ctx, "mkdir", name, func(s store, name string) error {
		if err := s.parents(name); err != nil {
			return err
		}
		return s.c.MkdirAll(u.path(name), mode.Perm())
	})
}

// MoveFile implements [ufs.Changer].
func (u *UFS) MoveFile(ctx context.Context, from, to ufs.Object) (info ufs.Info, err error) {
	const op = "rename"
	if to.Name, err = u.cleanTarget(op, to.Name); err != nil {
		return info, err
	}
	err = u.repeat(ctx, op, from.Name, func(s store, name string) error {
		source, err := s.find(name)
		if err != nil {
			return err
		}
		if is(source, from.Version) {
			info = *source
			return s.renameOver(name, to)
		}
		switch target, err := s.find(to.Name); {
		case err != nil:
			return err
		case is(target, from.Version):
			info = *target
			return nil
		case source == nil:
			return refusal(syscall.ENOENT)
		}
		return refusal(syscall.ESTALE)
	})
	if err != nil {
		return ufs.Info{}, err
	}
	info.Name = ufs.Base(to.Name)
	return info, nil
}

// Moved implements [ufs.Changer].
func (u *UFS) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	info, err := u.Stat(ctx, to)
	if err == nil && !is(&info, v) {
		return ufs.Info{}, u.explain(ctx, "rename", to, refusal(syscall.ESTALE))
	}
	return info, err
}

// MoveDir implements [ufs.Changer].
func (u *UFS) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	const op = "rename"
	to, err := u.cleanTarget(op, to)
	if err == nil {
		err = step.Report(0)
	}
	if err != nil {
		return err
	}
	return u.repeat(ctx, op, from, func(s store, name string) error {
		source, err := s.find(name)
		if err != nil {
			return err
		}
		target, err := s.find(to)
		switch {
		case err != nil || source == nil && target != nil && target.Dir:
			return err
		case source == nil:
			return refusal(syscall.ENOENT)
		case !source.Dir:
			return refusal(syscall.ESTALE)
		case strings.HasPrefix(to+"/", name+"/"):
			return refusal(syscall.EINVAL)
		case target == nil:
			if err := s.parents(to); err != nil {
				return err
			}
		case !target.Dir:
			return refusal(syscall.EEXIST)
		}
		err = s.rename(name, to, target != nil)
		if err != nil && strings.Contains(s.u.reason(err).Error(), "not empty") { // Hadoop has no class for it
			return refusal(syscall.EEXIST)
		}
		return err
	})
}

// RemoveMoved implements [ufs.Changer].
func (u *UFS) RemoveMoved(context.Context, string, string, ufs.Step) (int, error) { return 0, nil }

// RemoveFiles implements [ufs.Changer].
func (u *UFS) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	return u.removeEach(ctx, files, func(s store, name string, found *ufs.Info, v ufs.Version) error {
		if !is(found, v) {
			return refusal(syscall.ESTALE)
		}
		return s.c.Remove(s.u.path(name))
	})
}

// RemoveDirs implements [ufs.Changer].
func (u *UFS) RemoveDirs(ctx context.Context, names []string) []error {
	dirs := make([]ufs.Object, len(names))
	for i, name := range names {
		dirs[i].Name = name
	}
	return u.removeEach(ctx, dirs, func(s store, name string, found *ufs.Info, _ ufs.Version) error {
		if !found.Dir {
			return nil
		}
		return s.remove(name)
	})
}

// removeEach calls remove for each name that is there. When the cluster does not answer, the rest is not tried.
func (u *UFS) removeEach(ctx context.Context, all []ufs.Object, remove func(s store, name string, found *ufs.Info, v ufs.Version) error) []error {
	errs := make([]error, len(all))
	for i, o := range all {
		if i > 0 && ufs.Retryable(errs[i-1]) {
			errs[i] = errs[i-1]
			continue
		}
		errs[i] = u.repeat(ctx, "remove", o.Name, func(s store, name string) error {
			found, err := s.find(name)
			if found == nil {
				return cmp.Or(err, refusal(syscall.ENOENT))
			}
			return remove(s, name, found, o.Version)
		})
		if !o.Strict && ufs.Errno(errs[i]) == syscall.ENOENT && !ufs.Retryable(errs[i]) {
			errs[i] = nil
		}
	}
	return errs
}

// SetAttributes implements [ufs.Attributer].
func (u *UFS) SetAttributes(ctx context.Context, o ufs.Object, mode *fs.FileMode, modified time.Time) (ufs.Info, error) {
	const op = "setattr"
	name, err := u.clean(op, o.Name)
	if err != nil {
		return ufs.Info{}, err
	}
	var info ufs.Info
	err = u.ask(ctx, op, name, func(c *hdfs.Client) error {
		before, err := u.look(c, name)
		if err != nil {
			return err
		}
		if !retimed(&before, o.Version, modified) && !(before.Dir && o.Version == "") {
			return refusal(syscall.ESTALE)
		}
		if err := (store{u, c}).set(name, mode, modified); err != nil {
			return err
		}
		if info, err = u.look(c, name); err == nil && !before.Dir && !retimed(&info, before.Version, modified) {
			info = before // another program has changed it since
		}
		return err
	})
	return info, err
}

// Remove removes a file or an empty folder. Remains of unfinished objects do not keep a
// folder from being empty: nobody can see them.
func (u *UFS) Remove(ctx context.Context, name string) error {
	const op = "remove"
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return err
	}
	return u.change(ctx, op, name, func(c *hdfs.Client) error {
		err := c.Remove(u.path(name))
		if ufs.Errno(err) == syscall.ENOTEMPTY && u.removeTemps(c, name) {
			err = c.Remove(u.path(name))
		}
		return err
	})
}

// removeTemps empties a folder that holds nothing but unfinished objects; false if it holds more.
func (u *UFS) removeTemps(c *hdfs.Client, dir string) bool {
	entries, err := c.ReadDir(u.path(dir))
	if err != nil {
		return false
	}
	for _, entry := range entries {
		if !unfinished(entry.Name()) {
			return false
		}
	}
	for _, entry := range entries {
		if c.Remove(u.path(join(dir, entry.Name()))) != nil {
			return false
		}
	}
	return true
}

// Sweep removes unfinished objects that have not been written to for age.
func (u *UFS) Sweep(ctx context.Context, age time.Duration) (swept int, err error) {
	err = u.sweep(ctx, "", time.Now().Add(-age), &swept)
	return swept, err
}

func (u *UFS) sweep(ctx context.Context, dir string, before time.Time, swept *int) error {
	var entries []fs.FileInfo
	err := u.ask(ctx, "sweep", dir, func(c *hdfs.Client) (err error) {
		entries, err = c.ReadDir(u.path(dir))
		return err
	})
	if errno := ufs.Errno(err); errno == syscall.EACCES || errno == syscall.ENOENT && dir != "" {
		return nil // what cannot be read has nothing to sweep
	}
	for _, entry := range entries {
		name := join(dir, entry.Name())
		switch {
		case entry.IsDir():
			if err := u.sweep(ctx, name, before, swept); err != nil {
				return err
			}
		case unfinished(entry.Name()) && !entry.ModTime().After(before):
			remove := func(c *hdfs.Client) error { return c.Remove(u.path(name)) }
			if u.change(ctx, "sweep", name, remove) == nil {
				*swept++
			}
		}
	}
	return err
}
