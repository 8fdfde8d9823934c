package hdfs

import (
	"cmp"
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

// Open reads a part of one version of a file.
func (u *UFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	const op = "open"
	name, err := u.clean(op, name)
	if err != nil {
		return nil, err
	}
	if v == "" {
		return nil, &fs.PathError{Op: op, Path: u.uri(name), Err: &ufs.Reason{Errno: syscall.EINVAL, Text: "no version was asked for"}}
	}
	r := &section{ctx: ctx, u: u, name: name, version: v}
	r.session, err = u.hold(ctx, op, name, func(c *hdfs.Client) error {
		file, err := u.open(c, name)
		if err != nil {
			return err
		}
		if err := readable(file.Stat(), v, off, n); err != nil {
			return err
		}
		r.file = file
		_, err = file.Seek(off, io.SeekStart)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &ufs.Exact{Op: "read", Path: u.uri(name), Length: n, Body: r, End: r.unchanged}, nil
}

// hold runs f like ask, and leaves the session to the caller, who gives it back.
func (u *UFS) hold(ctx context.Context, op, name string, f func(*hdfs.Client) error) (held *session, err error) {
	err = u.link.Do(ctx, func(ctx context.Context) error {
		s, err := u.pool.get(ctx)
		if err != nil {
			return u.explain(ctx, op, name, err)
		}
		if err := s.do(ctx, f); err != nil {
			u.pool.put(s)
			return u.explain(ctx, op, name, err)
		}
		held = s
		return nil
	})
	return held, err
}

// open opens a file or folder. It returns ENOTSUP for a file that is encrypted or erasure-coded.
func (u *UFS) open(c *hdfs.Client, name string) (*hdfs.FileReader, error) {
	file, err := c.Open(u.path(name))
	if err == nil {
		return file, unencrypted(file.Stat())
	}
	if !isAnswer(err) { // the library asks a key server about an encrypted file, and its errors there have no type
		if found, failed := c.Stat(u.path(name)); failed == nil {
			err = cmp.Or(unencrypted(found), err)
		}
	}
	return nil, err
}

// unencrypted returns ENOTSUP for a file in an encryption zone.
func unencrypted(found fs.FileInfo) error {
	if found.Sys().(*hdfs.FileStatus).GetFileEncryptionInfo() != nil {
		return &ufs.Reason{Errno: syscall.ENOTSUP, Text: "encryption zones are not supported; use a folder outside the zone"}
	}
	return nil
}

// readable checks that a file is the version asked for and has the range.
func readable(found fs.FileInfo, v ufs.Version, off, n int64) error {
	if found.IsDir() {
		return &ufs.Reason{Errno: syscall.EISDIR}
	}
	if versionOf(found.Sys().(*hdfs.FileStatus)) != v {
		return changed()
	}
	if err := ufs.CheckRange(found.Size(), off, n); err != nil {
		return &ufs.Reason{Errno: syscall.EINVAL}
	}
	return nil
}

func changed() error { return &ufs.Reason{Errno: syscall.ESTALE, Text: "the file changed"} }

// section is a part of an open file.
type section struct {
	ctx     context.Context
	u       *UFS
	name    string
	version ufs.Version
	session *session // nil after Close
	file    *hdfs.FileReader
}

// Read implements io.Reader.
func (r *section) Read(p []byte) (n int, err error) {
	err = r.session.do(r.ctx, func(*hdfs.Client) error {
		n, err = r.file.Read(p)
		if err == io.EOF {
			err = &ufs.Reason{Errno: syscall.ESTALE, Text: "the file was cut short while it was read"}
		}
		return err
	})
	if err == nil {
		return n, nil
	}
	// The blocks of a file that was deleted or replaced go away.
	if r.ctx.Err() == nil {
		if now, gone := r.u.Stat(r.ctx, r.name); gone == nil && now.Version != r.version || ufs.Errno(gone) == syscall.ENOENT {
			err = changed()
		}
	}
	return n, r.u.explain(r.ctx, "read", r.name, err)
}

// unchanged is ESTALE unless the file is still the version that was asked for.
func (r *section) unchanged() error {
	now, err := r.u.Stat(r.ctx, r.name)
	if err == nil && now.Version != r.version {
		err = r.u.explain(r.ctx, "read", r.name, changed())
	}
	return err
}

// Close implements io.Closer.
func (r *section) Close() error {
	if r.session == nil {
		return nil
	}
	r.file.Close()
	r.u.pool.put(r.session)
	r.session = nil
	return nil
}
