package blockcache

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// marks are what shows that a directory is still the one that was opened.
type marks struct {
	lock   fs.FileInfo // of the file that is locked
	device uint64      // of the directory
	whole  diskState   // of the directory when all was there, and it had not been changed for a while
}

// settled is how old a change of a directory must be to tell it from a later one: file systems tell times by the clock's tick.
const settled = time.Second

// inPlace says whether the directory still has its lock, its identity and its blocks. The caller holds dir.checking.
func (d *dir) inPlace() bool {
	if d.cleared.Swap(false) {
		return false
	}
	var s unix.Stat_t
	if err := unix.Stat(d.path, &s); err != nil {
		return false
	}
	state := stateOf(&s)
	if state == d.marks.whole {
		return true // no name in it has come or gone
	}
	now, err := os.Lstat(filepath.Join(d.path, lockName))
	if err != nil || !os.SameFile(now, d.marks.lock) {
		return false
	}
	for _, name := range []string{identityName, "blocks"} {
		if _, err := os.Lstat(filepath.Join(d.path, name)); err != nil {
			return false
		}
	}
	if time.Since(time.Unix(0, state.changed)) > settled {
		d.marks.whole = state
	}
	return true
}

// checkInPlace notices that another program emptied a directory, and puts it right: without its identity, the next start
// could not tell whose blocks it holds. What is gone is dropped, so that the masters hear of it. A directory that cannot be
// put right is out of service. The caller holds no lock.
func (c *Cache) checkInPlace(d *dir) error {
	d.checking.Lock()
	defer d.checking.Unlock()
	if d.isFailed() {
		return syscall.ENODEV
	}
	if d.inPlace() {
		return nil
	}
	if err := c.restore(d); err != nil {
		c.failDir(d, err)
		return err
	}
	files, kept, bytes := c.dropVanished(d)
	if files == 0 {
		c.log.Warn("another program removed files of the cache directory: made them again", "path", d.path)
		return nil
	}
	c.log.Error("another program emptied the cache directory: it goes on with what is left", "path", d.path,
		"lost_files", files, "lost_bytes", bytes, "lost_without_another_copy", kept)
	return nil
}

// restore makes again what a directory consists of. The directory itself may go at any moment of that.
func (c *Cache) restore(d *dir) error {
	err := c.remake(d)
	if errors.Is(err, fs.ErrNotExist) {
		return because(&fs.PathError{Op: "check cache", Path: d.path, Err: syscall.ENODEV}, "the cache directory does not exist any more")
	}
	return err
}

// remake makes the identity before anything that needs it.
func (c *Cache) remake(d *dir) error {
	device, err := deviceOf(d.path)
	if err != nil {
		return err
	}
	if device != d.marks.device {
		return because(&fs.PathError{Op: "check cache", Path: d.path, Err: syscall.ENODEV},
			"another file system is at this path now: mount the cache's disk there and start the worker again")
	}
	now, err := os.Lstat(filepath.Join(d.path, lockName))
	if err != nil || !os.SameFile(now, d.marks.lock) {
		old := d.lock
		if err := d.takeLock(); err != nil {
			return err
		}
		_ = old.Unlock() // of a file that has no name
	}
	c.cluster.Lock()
	err = d.writeIdentity(identity{d.storeID, d.cluster})
	c.cluster.Unlock()
	if err != nil {
		return err
	}
	return d.makeFolders()
}

// dropVanished drops the files of a directory whose names are gone, and counts them and those that had no other copy.
func (c *Cache) dropVanished(d *dir) (files, kept int, bytes int64) {
	d.checkPack()
	dormant := d.takeLoss()
	files, bytes = int(dormant.files), dormant.bytes
	c.counts.damaged.Add(max(dormant.files, bytes/ChunkSize))
	for _, e := range c.entries() {
		e.mu.Lock()
		b := e.mu.body
		e.mu.Unlock()
		if b == nil || b.dir != d || b.hasNames() {
			continue
		}
		lost := c.dropBody(b, func() bool { return true })
		if lost == 0 {
			continue
		}
		files++
		bytes += lost
		if b.kept.Load() {
			kept++
		}
		c.counts.damaged.Add((lost + ChunkSize - 1) / ChunkSize)
	}
	return files, kept, bytes
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// deviceOf is the number of the file system that a path lies on.
func deviceOf(path string) (uint64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, &fs.PathError{Op: "stat", Path: path, Err: syscall.ENOTSUP}
	}
	return s.Dev, nil
}
