package hdfs

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

// store has the steps of a [ufs.Changer]'s calls, on one connection. HDFS has no conditions but that a name is free, so they compare first.
type store struct {
	u *UFS
	c *hdfs.Client
}

// repeat runs f on a name that is to be changed, and again as long as the trouble may pass: f finds the work of an earlier try.
func (u *UFS) repeat(ctx context.Context, op, name string, f func(s store, name string) error) error {
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return err
	}
	return u.ask(ctx, op, name, func(c *hdfs.Client) error { return f(store{u, c}, name) })
}

func refusal(errno syscall.Errno) error { return &ufs.Reason{Errno: errno} }

// errno is that of an error of the library's.
func (s store) errno(err error) syscall.Errno {
	return ufs.Errno(s.u.explain(context.Background(), "", "", err))
}

// find describes what has a name; nil if nothing does.
func (s store) find(name string) (*ufs.Info, error) {
	info, err := s.u.look(s.c, name)
	if errno := s.errno(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &info, nil
}

// is says whether what was found is a file of a version.
func is(found *ufs.Info, v ufs.Version) bool { return found != nil && !found.Dir && found.Version == v }

// retimed says whether what was found is a file of a version, as it was or with its time set to modified.
func retimed(found *ufs.Info, v ufs.Version, modified time.Time) bool {
	id, size, ok := parseVersion(v)
	return is(found, v) || ok && !modified.IsZero() && is(found, ufs.Version(fmt.Sprintf("%d:%d:%d", id, size, millis(modified))))
}

func parseVersion(v ufs.Version) (id uint64, size int64, ok bool) {
	_, err := fmt.Sscanf(string(v), "%d:%d:", &id, &size)
	return id, size, err == nil
}

// millis is a time as HDFS keeps it. It has none before 1970.
func millis(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 0)) }

func (s store) rename(from, to string, replace bool) error {
	_, err := execute(s.c, "rename2", map[string]any{"src": s.u.path(from), "dst": s.u.path(to), "overwriteDest": replace})
	return err
}

// remove removes a file or an empty folder. That it is gone is fine.
func (s store) remove(name string) error {
	if err := s.c.Remove(s.u.path(name)); s.errno(err) != syscall.ENOENT {
		return err
	}
	return nil
}

// parents makes the folders above a name.
func (s store) parents(name string) error {
	dir := ufs.Parent(name)
	if dir == "" {
		return nil
	}
	err := s.c.MkdirAll(s.u.path(dir), 0o755)
	if s.errno(err) == syscall.EEXIST {
		return refusal(syscall.ENOTDIR)
	}
	return err
}

// set sets the permissions, unless mode is nil, and the time, unless it is zero.
func (s store) set(name string, mode *fs.FileMode, modified time.Time) (err error) {
	if mode != nil {
		err = s.c.Chmod(s.u.path(name), mode.Perm())
	}
	if err == nil && !modified.IsZero() {
		const unchanged = uint64(math.MaxUint64)
		_, err = execute(s.c, "setTimes", map[string]any{"src": s.u.path(name), "mtime": millis(modified), "atime": unchanged})
	}
	return err
}

// renameOver gives a file the name of a version, or one that is free.
func (s store) renameOver(from string, to ufs.Object) error {
	target, err := s.find(to.Name)
	switch {
	case err != nil:
	case target != nil && !is(target, to.Version):
		err = refusal(syscall.EEXIST)
	case target == nil && ufs.Parent(from) != ufs.Parent(to.Name):
		err = s.parents(to.Name)
	}
	if err != nil {
		return err
	}
	return s.rename(from, to.Name, target != nil)
}
