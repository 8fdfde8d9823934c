package hdfs

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

// Create implements [ufs.UFS].
func (u *UFS) Create(ctx context.Context, name string, mode fs.FileMode) (ufs.Writer, error) {
	return ufs.CreateSource{Changer: u, Stat: u.Stat, Path: u.uri}.Create(ctx, name, mode)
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

func (w *writer) release() {
	w.u.pool.put(w.session)
	w.session = nil
}

func (w *writer) ended(op string) error {
	return &fs.PathError{Op: op, Path: w.u.uri(w.name), Err: syscall.EBADF}
}
