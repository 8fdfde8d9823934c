package hdfs

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"syscall"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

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
