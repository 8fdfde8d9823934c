package blockcache

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Drop frees what is cached of a file and returns how many bytes that was. Calls
// under way on it finish; handles stay good and find nothing cached. A file on a hung disk goes when that recovers.
func (c *Cache) Drop(id int64) (bytes int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.hold(id)
	defer c.release(e)
	if e == nil || c.closed || e.held().postpone(func() { c.dropEntry(e) }) {
		return 0
	}
	defer c.release(e)
	for _, d := range c.dirs {
		d.dropDormant(id) // a second copy
	}
	return c.drop(e)
}

// DropBlock frees one block and returns how many bytes that was: 0 if it is
// being read or written just now, or is kept.
func (c *Cache) DropBlock(id, index int64) (bytes int64) {
	c.running.RLock()
	defer c.running.RUnlock()
	e := c.hold(id)
	defer c.release(e)
	if e == nil || c.closed || e.postpone(func() { c.DropBlock(id, index) }) {
		return 0
	}
	e.mu.Lock()
	var k *block
	if b := e.mu.body; b != nil {
		if k = b.blocks.Get(index); k != nil {
			bytes = k.bytes
		}
	}
	e.mu.Unlock()
	if k == nil || c.evictBlock(k) == 0 {
		return 0
	}
	return bytes
}

// dropEntry is Drop of an entry, whatever its id stands for by now. It releases the entry.
func (c *Cache) dropEntry(e *entry) {
	defer c.release(e)
	c.running.RLock()
	defer c.running.RUnlock()
	if !c.closed {
		c.drop(e)
	}
}

func (c *Cache) drop(e *entry) int64 {
	var bytes int64
	for b := e.body(); b != nil; {
		bytes += c.dropBody(b, func() bool { return true })
		e.mu.Lock()
		b = b.successor // it may have moved meanwhile
		e.mu.Unlock()
	}
	return bytes
}

// dropBody unlinks a body if, under its locks, the condition still holds. The
// caller holds no lock.
func (c *Cache) dropBody(b *body, still func() bool) (bytes int64) {
	files, err := c.fds.get(b)
	if err != nil {
		files = nil // then a holder goes unnoticed; it keeps its bytes all the same
	}
	b.entry.names.Lock()
	defer b.entry.names.Unlock()
	b.entry.mu.Lock()
	if b.gone || !still() {
		b.entry.mu.Unlock()
		if files != nil {
			c.fds.release(files)
		}
		return 0
	}
	bytes = b.bytesLocked()
	c.unlinkLocked(b, files)
	return bytes
}

// openFailed does what an error on a body's files calls for, beyond a miss.
func (c *Cache) openFailed(b *body, err error) {
	switch judge(err) {
	case faultDevice:
		c.failDir(b.dir, err)
	case faultFile:
		lost := c.dropBody(b, func() bool { return true })
		if lost > 0 {
			c.counts.damaged.Add((lost + ChunkSize - 1) / ChunkSize)
			c.log.Warn("cannot read a cached file, dropped", "path", b.dataPath(), "err", err)
		}
	case faultCaller:
		c.log.Debug("cannot use a cached file now", "err", err)
	}
}

// failDir takes a directory out of service: its blocks vanish, nothing on it is
// touched again.
func (c *Cache) failDir(d *dir, cause error) {
	d.mu.Lock()
	already := d.mu.failed != nil
	if !already {
		d.mu.failed = cause
		d.mu.used, d.mu.owed = 0, 0
	}
	d.mu.Unlock()
	if already {
		return
	}
	c.log.Error("cache directory failed, out of service until restart", "path", d.path, "err", cause)
	d.forgetDormant(new(loss))
	defer d.closePack()
	for _, e := range c.entries() {
		e.mu.Lock()
		b := e.mu.body
		if b == nil || b.dir != d {
			e.mu.Unlock()
			continue
		}
		keys, idle := b.detachLocked()
		e.mu.Unlock()
		c.noteAll(keys)
		if idle {
			c.retire(b)
		} else {
			c.fds.forget(b)
		}
		c.forgetIdle(e)
	}
}

// maxQuarantine and quarantineShare bound what a directory keeps of files that
// are not ours: so many bytes, and that part of its quota.
const (
	maxQuarantine   = 64 << 20
	quarantineShare = 16
)

// quarantine moves paths out of the cache's way. It runs while the cache is
// opened; trimQuarantine charges for what is kept.
func (c *Cache) quarantine(d *dir, reason error, paths ...string) {
	for _, path := range paths {
		if _, err := os.Lstat(path); os.IsNotExist(err) {
			continue
		}
		c.counts.quarantined.Add(1)
		to, err := d.moveToQuarantine(path)
		c.log.Warn("unusable file in the cache directory, moved to quarantine", "path", path, "to", to, "reason", reason, "err", err)
		if judge(err) == faultDevice {
			c.failDir(d, err)
		}
	}
}

// moveToQuarantine finds a free name; the newest keep theirs longest.
func (d *dir) moveToQuarantine(path string) (to string, err error) {
	for n := range 1 << 20 {
		to = filepath.Join(d.path, "quarantine", fmt.Sprintf("%s.%d", filepath.Base(path), n))
		if _, err := os.Lstat(to); os.IsNotExist(err) {
			break
		}
	}
	return to, os.Rename(path, to)
}

// trimQuarantine removes the oldest until the rest is within bounds, and
// charges the directory for the rest.
func (c *Cache) trimQuarantine(d *dir) error {
	root := filepath.Join(d.path, "quarantine")
	names, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	type kept struct {
		path string
		info fs.FileInfo
		size int64
	}
	var all []kept
	var total int64
	for _, n := range names {
		info, err := n.Info()
		if err != nil {
			continue
		}
		k := kept{filepath.Join(root, n.Name()), info, treeBytes(filepath.Join(root, n.Name()))}
		all = append(all, k)
		total += k.size
	}
	slices.SortFunc(all, func(a, b kept) int {
		return cmp.Or(a.info.ModTime().Compare(b.info.ModTime()), cmp.Compare(a.path, b.path))
	})
	for _, k := range all {
		if total <= min(maxQuarantine, d.quota.Load()/quarantineShare) {
			break
		}
		if err := os.RemoveAll(k.path); err != nil {
			c.log.Warn("cannot empty the quarantine", "path", k.path, "err", err)
			continue
		}
		total -= k.size
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.used += total
	return nil
}

// treeBytes is the space a file or folder takes.
func treeBytes(path string) (total int64) {
	_ = filepath.WalkDir(path, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // what cannot be seen is not counted
		}
		if info, err := e.Info(); err == nil {
			total += diskBytes(info)
		}
		return nil
	})
	return total
}
