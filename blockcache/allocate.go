package blockcache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// bodyFor returns the files of a cached file, and creates them if there are none. nil means that there is no space, or no
// directory in service. content is all bytes of a file of one chunk, or nil: new files get them at once, and stored says so.
func (c *Cache) bodyFor(e *entry, content []byte, near bool) (b *body, stored bool) {
	for range len(c.dirs) + 1 {
		e.mu.Lock()
		b, retired := e.mu.body, e.mu.retired
		e.mu.Unlock()
		if b != nil || retired {
			return b, false
		}
		d := chooseDir(c.tiers, e.info, near)
		if d == nil {
			return nil, false
		}
		if c.checkInPlace(d) != nil {
			continue
		}
		cost := overhead(e.info, d.quota.Load())
		if content != nil {
			cost = nameSpace + allocated(e.info, 0)
		}
		cost += pageSize // perhaps for the shard
		ok, full := d.reserve(cost, near)
		if full {
			c.wake()
		}
		if !ok && c.makeRoom(d, cost, near) {
			ok, _ = d.reserve(cost, near)
		}
		if !ok {
			return nil, false
		}
		b, stored, err := c.create(e, d, cost, content, near)
		switch judge(err) {
		case noFault:
			return b, stored
		case faultDevice:
			c.failDir(d, err) // and try the next
		case faultSpace:
			d.full()
			c.wake()
			return nil, false
		default:
			c.log.Warn("cannot create a cache file", "err", err)
			return nil, false
		}
	}
	return nil, false
}

// chooseDir returns the directory that planDir chooses. Near copies only go where there is room.
func chooseDir(tiers []*tier, info FileInfo, near bool) *dir {
	choose := planDir
	if near {
		choose = planRoomy
	}
	t, d, ok := choose(statesOf(tiers), whole(info)+pageSize)
	if !ok {
		return nil
	}
	return tiers[t].dirs[d]
}

// create creates the body's files, whose cost is reserved, unless another call was faster. If it fails, nothing is left and
// the cost is released.
func (c *Cache) create(e *entry, d *dir, cost int64, content []byte, near bool) (b *body, stored bool, err error) {
	e.names.Lock()
	defer e.names.Unlock()
	e.mu.Lock()
	b, retired := e.mu.body, e.mu.retired
	e.mu.Unlock()
	if b != nil || retired {
		d.release(cost)
		return b, false, nil
	}
	made, err := d.makeShard(e.info.ID)
	if err == nil && !made {
		d.release(pageSize)
		cost -= pageSize
	}
	if err != nil {
		d.release(cost)
		return nil, false, err
	}
	if made {
		cost -= pageSize // the shard stays
	}
	var data, index diskFile
	if content != nil {
		b, data, err = c.createSealed(e, d, content, near)
	} else if data, index, err = c.createPair(d, e.info); err == nil {
		b = newBody(e, d)
	}
	if err != nil {
		d.release(cost)
		return nil, false, err
	}
	b.charge = cost
	c.fds.release(c.fds.add(b, data, index))

	e.mu.Lock()
	d.mu.Lock()
	failed := d.mu.failed
	d.mu.Unlock()
	if failed == nil {
		e.mu.body = b
	} else {
		b.gone = true
	}
	e.mu.Unlock()
	if failed != nil {
		c.retire(b)
		return nil, false, failed
	}
	if content != nil {
		d.touch(b.blocks[0], c.touches.Add(1))
	}
	return b, content != nil, nil
}

// makeShard creates the sub-directory for a file if it does not exist. It checks each time, because users delete
// directories.
func (d *dir) makeShard(id int64) (made bool, err error) {
	name := shard(id)
	d.mu.Lock()
	known := d.mu.shards[name]
	d.mu.Unlock()
	at := filepath.Join(d.path, "blocks", name)
	if _, err := os.Lstat(at); known && err == nil {
		return false, nil
	}
	if known {
		d.cleared.Store(true)
	}
	err = os.Mkdir(at, 0o700)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.Mkdir(filepath.Dir(at), 0o700); errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("cache directory %s does not exist: %w", d.path, syscall.ENODEV)
		}
		err = os.Mkdir(at, 0o700)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	made = !d.mu.shards[name]
	d.mu.shards[name] = true
	return made, nil
}

// createPair creates the data, which is one hole, and its index. If it fails, nothing is left.
func (c *Cache) createPair(d *dir, info FileInfo) (data, index diskFile, err error) {
	data, err = c.createSparse(d.dataPath(info.ID), info.Length)
	if err != nil {
		return nil, nil, err
	}
	index, err = c.createSparse(d.indexPath(info.ID), indexSize(info))
	if err == nil {
		_, err = index.WriteAt(header{storeID: c.storeID, info: info}.encode(), 0)
	}
	if err != nil {
		_ = data.Close()
		if index != nil {
			_ = index.Close()
		}
		_ = removeBoth(d.indexPath(info.ID), d.dataPath(info.ID))
		return nil, nil, err
	}
	return data, index, nil
}

// createSparse creates a file that is one hole. Its full length keeps file systems from preallocating later.
func (c *Cache) createSparse(path string, size int64) (diskFile, error) {
	f, err := c.createNew(path)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(size); err != nil {
		_ = f.Close()
		_ = os.Remove(path)
		return nil, err
	}
	return f, nil
}

// createNew creates an empty file.
func (c *Cache) createNew(path string) (diskFile, error) {
	f, err := c.open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if os.IsExist(err) { // a stranger: our own names are unlinked by their owner
		if err = os.Remove(path); err == nil {
			f, err = c.open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
		}
	}
	return f, err
}
