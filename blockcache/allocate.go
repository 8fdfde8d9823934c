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
// directory in service. content is all bytes of the file, or nil: small new files get them at once, and stored says so.
func (c *Cache) bodyFor(e *entry, content []byte, near bool) (b *body, stored bool) {
	for range 2*len(c.dirs) + 1 {
		e.mu.Lock()
		b, retired := e.mu.body, e.mu.retired
		e.mu.Unlock()
		if b != nil || retired {
			return b, false
		}
		d := c.place(e, near)
		if d == nil {
			return nil, false
		}
		if c.keeper.checkInPlace(d) != nil {
			continue
		}
		form, cost := asPair, overhead(e.info, d.quota.Load())
		switch {
		case content != nil && c.packs(e.info) && !d.packer.unable.Load():
			form, cost = asRecord, packedCost(e.info)
		case content != nil && e.info.chunks() == 1:
			form, cost = asSealed, nameSpace+allocated(e.info, 0)
		}
		cost += pageSize // perhaps for the shard
		if !c.evictor.reserve(d, cost, near) {
			return nil, false
		}
		b, stored, err := c.create(e, d, form, cost, content, near)
		if err == errNoPack || form == asRecord && errors.Is(err, syscall.EFBIG) {
			c.log.Info("small files are not packed in this cache directory", "path", d.path, "reason", err)
			d.packer.unable.Store(true)
			continue
		}
		switch judge(err) {
		case noFault:
			return b, stored
		case faultDevice:
			c.table.failDir(d, err) // and try the next
		case faultSpace:
			d.full()
			c.evictor.wake()
			return nil, false
		default:
			c.log.Warn("cannot create a cache file", "err", err)
			return nil, false
		}
	}
	return nil, false
}

// bodyForm is how a body lies on disk.
type bodyForm int

const (
	asPair bodyForm = iota
	asSealed
	asRecord
)

// create creates the body's files, whose cost is reserved, unless another call was faster. If it fails, nothing is left and
// the cost is released.
func (c *Cache) create(e *entry, d *dir, form bodyForm, cost int64, content []byte, near bool) (b *body, stored bool, err error) {
	e.names.Lock()
	defer e.names.Unlock()
	e.mu.Lock()
	b, retired := e.mu.body, e.mu.retired
	e.mu.Unlock()
	if b != nil || retired {
		d.release(cost)
		return b, false, nil
	}
	named := e.info.ID
	if form == asRecord {
		named = packName
	}
	made, err := d.makeShard(named)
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
	if form == asRecord {
		b, err = d.packer.createPacked(e, content, near)
	} else {
		b, err = c.createFiles(e, d, form, cost, content, near)
	}
	if err != nil {
		return nil, false, err
	}
	k := b.blocks.Get(0) // nil in a new pair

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
		c.table.retire(b)
		return nil, false, failed
	}
	if k != nil {
		d.put(k, c.touches.Add(1), e.info.Length)
	}
	return b, k != nil, nil
}

// createFiles creates a body with files of its own. If it fails, it releases the cost.
func (c *Cache) createFiles(e *entry, d *dir, form bodyForm, cost int64, content []byte, near bool) (b *body, err error) {
	var data, index diskFile
	if form == asSealed {
		b, data, err = c.createSealed(e, d, content, near)
	} else if data, index, err = c.createPair(d, e.info); err == nil {
		b = newBody(e, d)
	}
	if err != nil {
		d.release(cost)
		return nil, err
	}
	b.charge = cost
	c.fds.release(c.fds.add(b, data, index))
	return b, nil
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
	d.durableShards.Delete(name)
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
	data, err = c.open.createSparse(d.dataPath(info.ID), info.Length)
	if err != nil {
		return nil, nil, err
	}
	index, err = c.open.createSparse(d.indexPath(info.ID), indexSize(info))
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
func (open opener) createSparse(path string, size int64) (diskFile, error) {
	f, err := open.createNew(path)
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
func (open opener) createNew(path string) (diskFile, error) {
	f, err := open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if os.IsExist(err) { // a stranger: our own names are unlinked by their owner
		if err = os.Remove(path); err == nil {
			f, err = open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
		}
	}
	return f, err
}
