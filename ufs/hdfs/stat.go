package hdfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"strings"
	"syscall"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

// page is how many entries are asked for at once: what a name node gives by default.
const page = 1000

// Stat describes a file or folder.
func (u *UFS) Stat(ctx context.Context, name string) (info ufs.Info, err error) {
	name, err = u.clean("stat", name)
	if err != nil {
		return ufs.Info{}, err
	}
	err = u.ask(ctx, "stat", name, func(c *hdfs.Client) error {
		info, err = u.look(c, name)
		return err
	})
	return info, err
}

// look describes a file or folder by an open connection.
func (u *UFS) look(c *hdfs.Client, name string) (ufs.Info, error) {
	found, err := c.Stat(u.path(name))
	if err != nil {
		return ufs.Info{}, err
	}
	return describe(ufs.Base(name), found)
}

// describe turns a status of the name node's into an Info; EACCES for what is neither file nor folder.
func describe(element string, found fs.FileInfo) (ufs.Info, error) {
	status := found.Sys().(*hdfs.FileStatus)
	info := ufs.Info{
		Name: element, ModTime: found.ModTime(), Mode: found.Mode().Perm(),
		Owner: status.GetOwner(), Group: status.GetGroup(),
	}
	switch {
	case found.IsDir():
		info.Dir = true
	case len(status.GetSymlink()) > 0:
		return ufs.Info{}, &ufs.Reason{Errno: syscall.EACCES, Text: "a symbolic link", Object: true}
	default:
		info.Size, info.Version = found.Size(), versionOf(status)
	}
	return info, nil
}

// versionOf names the content that a status describes.
func versionOf(s *hdfs.FileStatus) ufs.Version {
	return ufs.Version(fmt.Sprintf("%d:%d:%d", s.GetFileId(), s.GetLength(), s.GetModificationTime()))
}

// List yields what a folder holds, except unfinished objects. Links, and names that
// [ufs.ValidElement] refuses, have [ufs.Info.Omitted]. It asks for a page at a time.
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		name, err := u.clean("list", name)
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		var dir *hdfs.FileReader
		s, err := u.hold(ctx, "list", name, func(c *hdfs.Client) error {
			dir, err = u.open(c, name)
			if err == nil && !dir.Stat().IsDir() || (store{u, c}).errno(err) == syscall.ENOTSUP {
				err = &ufs.Reason{Errno: syscall.ENOTDIR}
			}
			return err
		})
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		defer u.pool.put(s)
		for {
			var entries []fs.FileInfo
			err := s.do(ctx, func(*hdfs.Client) error {
				entries, err = dir.Readdir(page)
				return err
			})
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(ufs.Info{}, u.explain(ctx, "list", name, err))
				return
			}
			for _, entry := range entries {
				if !unfinished(entry.Name()) && !yield(u.entry(name, entry), nil) {
					return
				}
			}
		}
	}
}

// entry describes one entry of a folder.
func (u *UFS) entry(dir string, found fs.FileInfo) ufs.Info {
	element := found.Name()
	if !ufs.ValidElement(element) {
		u.warn("a name cannot be shown", "folder", u.uri(dir), "name", element)
		return ufs.Info{Omitted: &fs.PathError{Op: "list", Path: u.uri(dir), Err: &ufs.Reason{Errno: syscall.EACCES,
			Text: "its name is not UTF-8, or has control characters", Object: true}}}
	}
	info, err := describe(element, found)
	if err != nil {
		u.warn("an entry cannot be read", "uri", u.uri(join(dir, element)), "err", err)
		return ufs.Info{Name: element, Omitted: &fs.PathError{Op: "list", Path: u.uri(join(dir, element)), Err: err}}
	}
	return info
}

const (
	tempPrefix = ".goosefs-"
	tempSuffix = ".tmp"
)

// isTemp reports whether an element is that of an unfinished object.
func isTemp(element string) bool {
	return strings.HasPrefix(element, tempPrefix) && strings.HasSuffix(element, tempSuffix)
}

// unfinished reports whether an element is that of an object that is not what somebody asked for yet.
func unfinished(element string) bool { return isTemp(element) || ufs.IsStaged(element) }
