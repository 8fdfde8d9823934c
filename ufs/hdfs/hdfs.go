// Package hdfs is the under file system of a folder in HDFS, reached by Hadoop's own
// protocols: hdfs://nameservice/path or hdfs://host:port/path.
//
// A version is the file's id, its length and its time of modification. It is compared
// before the first byte of a range and again after the last, so a file that is
// replaced or appended to meanwhile is ESTALE. It outlives a rename.
//
// The name node answers one call at a time on a connection, so there is a pool of
// connections (see pool). A read or a write keeps one to itself until it ends. The
// name node that answered last is tried first; a standby one sends us to the next.
//
// Files that are encrypted by a key server, or erasure-coded, are listed, but neither
// read nor written: the bytes on the data nodes are not those of the file.
package hdfs

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"os/user"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"

	"github.com/colinmarc/hdfs/v2"
)

// UFS is one mounted folder. Make it with New.
type UFS struct {
	config config
	base   string // the URI, for errors
	log    *slog.Logger
	warned sync.Map // kinds of trouble already logged at warning level: string → struct{}
	pool   pool
	link   *link.Link // only repeats calls; masters and workers put theirs in front for a window
}

var (
	_ ufs.UFS      = (*UFS)(nil)
	_ ufs.Capacity = (*UFS)(nil)
	_ ufs.Sweeper  = (*UFS)(nil)
)

// New mounts the folder at a URI with the given options (see Options). It reads
// Hadoop's files and does not connect to anything. log may be nil.
func New(uri string, given map[string]string, log *slog.Logger) (*UFS, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	values, _, err := Options().Read(given)
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: uri, Err: err}
	}
	who := ""
	if u, err := user.Current(); err == nil {
		who = u.Username
	}
	c, err := configure(uri, values, os.Getenv, who)
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: uri, Err: err}
	}
	u := &UFS{config: c, base: "hdfs://" + c.authority + c.root, log: log, link: link.New(link.Options{Retry: ufs.Retry{Attempts: 6, Base: 200 * time.Millisecond}})}
	u.pool.config = c
	return u, nil
}

// Close ends the connections that nobody uses. Readers and writers that are open go on.
func (u *UFS) Close() error {
	u.pool.close()
	u.pool.login.end()
	return nil
}

// Capacity is that of the whole cluster.
func (u *UFS) Capacity(ctx context.Context) (total, used int64, err error) {
	err = u.ask(ctx, "statfs", "", func(c *hdfs.Client) error {
		info, err := c.StatFs()
		total, used = int64(info.Capacity), int64(info.Used)
		return err
	})
	return total, used, err
}

// ask runs f, which changes nothing, and again as long as the trouble may pass.
func (u *UFS) ask(ctx context.Context, op, name string, f func(*hdfs.Client) error) error {
	return u.link.Do(ctx, func(ctx context.Context) error {
		s, err := u.pool.get(ctx)
		if err == nil {
			err = s.do(ctx, f)
			u.pool.put(s)
		}
		return u.explain(ctx, op, name, err)
	})
}

// change runs f, which changes something, and again only if the name node has certainly not done it.
func (u *UFS) change(ctx context.Context, op, name string, f func(*hdfs.Client) error) (err error) {
	u.link.Do(ctx, func(ctx context.Context) error {
		s, failure := u.pool.get(ctx)
		if failure == nil {
			failure = s.do(ctx, f)
			u.pool.put(s)
		}
		err = u.explain(ctx, op, name, failure)
		if notDone(failure) {
			return err
		}
		return nil
	})
	return err
}

// path is a name's path in HDFS.
func (u *UFS) path(name string) string {
	switch {
	case name != "":
		return u.config.root + "/" + name
	case u.config.root != "":
		return u.config.root
	}
	return "/"
}

// uri is a name's URI, for errors.
func (u *UFS) uri(name string) string { return "hdfs://" + u.config.authority + u.path(name) }

// clean checks a name; those of unfinished objects are not to be had.
func (u *UFS) clean(op, name string) (string, error) {
	cleaned, err := ufs.CleanName(name)
	if err == nil && isTemp(ufs.Base(cleaned)) {
		err = syscall.EINVAL
	}
	if err != nil {
		return "", &fs.PathError{Op: op, Path: u.base + "/" + name, Err: err}
	}
	return cleaned, nil
}

// cleanTarget is clean for a name that is to be changed: the base is not.
func (u *UFS) cleanTarget(op, name string) (string, error) {
	name, err := u.clean(op, name)
	if err == nil && name == "" {
		err = &fs.PathError{Op: op, Path: u.uri(""), Err: syscall.EBUSY}
	}
	return name, err
}

// warn logs the first trouble of a kind in this mount as a warning and the rest for debugging.
func (u *UFS) warn(kind string, args ...any) {
	level := slog.LevelDebug
	if _, known := u.warned.LoadOrStore(kind, struct{}{}); !known {
		level = slog.LevelWarn
	}
	u.log.Log(context.Background(), level, kind, args...)
}
