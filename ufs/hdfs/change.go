package hdfs

import (
	"context"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

// Mkdir makes a folder.
func (u *UFS) Mkdir(ctx context.Context, name string, mode fs.FileMode) error {
	const op = "mkdir"
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return err
	}
	return u.change(ctx, op, name, func(c *hdfs.Client) error { return c.Mkdir(u.path(name), mode.Perm()) })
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

// Rename moves a file or a folder to a name that is free.
func (u *UFS) Rename(ctx context.Context, from, to string) error {
	const op = "rename"
	from, err := u.cleanTarget(op, from)
	if err != nil {
		return err
	}
	if to, err = u.cleanTarget(op, to); err != nil {
		return err
	}
	info, err := u.Stat(ctx, from)
	if err != nil {
		return err
	}
	if strings.HasPrefix(to, from+"/") {
		return &fs.PathError{Op: op, Path: u.uri(from), Err: &ufs.Reason{Errno: syscall.EINVAL, Text: "a folder cannot be moved into itself"}}
	}
	return u.move(ctx, op, from, to, info.Version, false)
}

// move renames. If the answer got lost, a file of version v under its new name is the answer.
func (u *UFS) move(ctx context.Context, op, from, to string, v ufs.Version, replace bool) error {
	err := u.change(ctx, op, to, func(c *hdfs.Client) error { return store{u, c}.rename(from, to, replace) })
	if err == nil || !ufs.Retryable(err) || v == "" {
		return err
	}
	if info, failure := u.Stat(ctx, to); failure == nil && info.Version == v {
		return nil
	}
	return err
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
