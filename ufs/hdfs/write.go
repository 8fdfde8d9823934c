package hdfs

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

// Create starts a file under a temporary name in the same folder.
func (u *UFS) Create(ctx context.Context, name string, mode fs.FileMode) (ufs.Writer, error) {
	const op = "create"
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return nil, err
	}
	w := &writer{u: u, name: name}
	w.session, err = u.hold(ctx, op, name, func(c *hdfs.Client) error {
		if found, err := c.Stat(u.path(name)); err == nil && found.IsDir() {
			return &ufs.Reason{Errno: syscall.EISDIR}
		}
		copies, size, err := u.shape(c)
		if err != nil {
			return err
		}
		w.temp = join(ufs.Parent(name), tempPrefix+rand.Text()+tempSuffix) // another one for each attempt: an earlier may have been made
		w.file, err = c.CreateFile(u.path(w.temp), copies, size, mode.Perm())
		return err
	})
	if err != nil {
		return nil, err
	}
	return w, nil
}

func join(dir, element string) string {
	if dir == "" {
		return element
	}
	return dir + "/" + element
}

// shape is the number of copies and the size of blocks of a new file.
func (u *UFS) shape(c *hdfs.Client) (copies int, size int64, err error) {
	defaults, err := c.ServerDefaults()
	copies, size = defaults.Replication, defaults.BlockSize
	if u.config.replication > 0 {
		copies = u.config.replication
	}
	if u.config.blockSize > 0 {
		size = u.config.blockSize
	}
	return copies, size, err
}

// writer is a file being written, for one goroutine. Its session keeps the name node
// from giving the file to another writer.
type writer struct {
	u       *UFS
	name    string
	temp    string
	file    *hdfs.FileWriter
	session *session // nil when the writer has ended
	size    int64
}

// Write implements io.Writer.
func (w *writer) Write(p []byte) (n int, err error) {
	if w.session == nil {
		return 0, w.ended("write")
	}
	ctx := context.Background() // the nodes' silence ends the call
	err = w.session.do(ctx, func(*hdfs.Client) error {
		n, err = w.file.Write(p)
		return err
	})
	w.size += int64(n)
	return n, w.u.explain(ctx, "write", w.name, err)
}

// Commit has the data nodes flush the file, and gives it its name.
func (w *writer) Commit(ctx context.Context) (ufs.Info, error) {
	const op = "commit"
	if w.session == nil {
		return ufs.Info{}, w.ended(op)
	}
	if err := ctx.Err(); err != nil {
		w.Abort()
		return ufs.Info{}, ufs.Ended(op, w.u.uri(w.name), err)
	}
	var info ufs.Info
	err := w.session.do(ctx, func(c *hdfs.Client) (err error) {
		if err = finish(ctx, w.file); err == nil {
			info, err = w.u.look(c, w.temp)
		}
		if err == nil && info.Size != w.size {
			err = errLength()
		}
		return err
	})
	if err = w.u.explain(ctx, op, w.name, err); err == nil {
		err = w.u.move(ctx, op, w.temp, w.name, info.Version, true)
	}
	if err != nil {
		w.Abort()
		return ufs.Info{}, err
	}
	w.release()
	info.Name = ufs.Base(w.name)
	return info, nil
}

func errLength() error {
	return &ufs.Reason{Errno: syscall.EIO, Text: "HDFS has another length of the file than was written", Temporary: true}
}

// finish ends the last block and the file. The name node may have to wait for a data node's report first.
func finish(ctx context.Context, file *hdfs.FileWriter) error {
	const longest = time.Second
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, longest) {
		err := file.Close()
		if !errors.Is(err, hdfs.ErrReplicating) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Abort removes the temporary file. It is closed first: only that ends what the library does in the background.
func (w *writer) Abort() error {
	if w.session == nil {
		return w.ended("abort")
	}
	ctx, cancel := context.WithTimeout(context.Background(), w.u.config.silence)
	defer cancel()
	w.session.do(ctx, func(*hdfs.Client) error { return w.file.Close() })
	w.release()
	return w.u.change(ctx, "abort", w.name, func(c *hdfs.Client) error { return c.Remove(w.u.path(w.temp)) })
}

func (w *writer) release() {
	w.u.pool.put(w.session)
	w.session = nil
}

func (w *writer) ended(op string) error {
	return &fs.PathError{Op: op, Path: w.u.uri(w.name), Err: syscall.EBADF}
}
