package blockcache

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/host"
)

// The spool is a directory on a disk for a cache whose tiers are all in memory. It takes durable files only, and only while they
// are kept: then they move to the tiers. It has a store id of its own, because it outlives the tiers and theirs.

// ErrNoDisk comes with ENOSPC when a durable file finds no directory on a disk in service.
var ErrNoDisk = errors.New("no cache directory on a disk is in service")

// CreateDurable is [Cache.Create] of a kept file that must outlive a restart of the host. It goes to a tier on a disk or, if there
// is none, to the spool. A cache that has neither takes it into memory.
func (c *Cache) CreateDurable(id, about int64) (*Writer, error) {
	return c.createDurable(id, about, nil)
}

func (c *Cache) createDurable(id, about int64, from *os.File) (*Writer, error) {
	if len(c.disks) == 0 {
		return c.createIn(c.tiers, id, about, true, from)
	}
	w, err := c.createIn(c.disks, id, about, true, from)
	if errors.Is(err, syscall.ENOSPC) && !anyDir(c.disks, func(d *dir) bool { return !d.isFailed() }) {
		return nil, errors.Join(ErrNoDisk, err)
	}
	return w, err
}

// findDisks decides where durable files go. It opens the spool if they go there, or may have gone there before.
func (c *Cache) findDisks(o Options) {
	var quota int64
	for _, t := range c.tiers {
		onDisk := &tier{alias: t.alias, high: t.high, low: t.low}
		for _, d := range t.dirs {
			quota = min(quota+min(d.quota.Load(), maxLength), maxLength)
			if !slices.Contains(o.Memory, d.path) && !host.InMemory(d.path) {
				onDisk.dirs = append(onDisk.dirs, d)
			}
		}
		if len(onDisk.dirs) > 0 {
			c.disks = append(c.disks, onDisk)
		}
	}
	needed := len(c.disks) == 0
	if o.Spool.Path == "" || !needed && !exists(filepath.Join(o.Spool.Path, identityName)) {
		return
	}
	t := &tier{high: 1, low: 1}
	c.spool = t.addDir(Dir{o.Spool.Path, cmp.Or(o.Spool.Quota, quota)}, LRU, &c.resources)
	c.dirs = append(c.dirs, c.spool)
	if err := c.keeper.openSpool(); err != nil {
		c.table.failDir(c.spool, err) // the tiers work without it
	}
	switch {
	case !needed:
	case host.InMemory(c.spool.path):
		c.log.Warn("all cache directories and the spool are in memory: a restart of the host loses files that are not persisted yet", "spool", c.spool.path)
	default:
		c.disks = []*tier{t}
	}
}

func (kp *dirKeeper) openSpool() error {
	d := kp.spool
	if err := kp.prepare(d); err != nil {
		return err
	}
	id, err := d.readIdentity()
	if err == nil && id.StoreID == 0 {
		id.StoreID = newStoreID()
		err = d.writeIdentity(id)
	}
	if err != nil {
		return err
	}
	d.storeID, d.cluster = id.StoreID, id.Cluster
	if err := errors.Join(kp.noteMount(d), d.makeFolders()); err != nil {
		return err
	}
	return syncUpwards(d.path)
}

// syncUpwards makes the names durable that lead to a directory. It stops at the first folder that we may not read: that is not new.
func syncUpwards(path string) error {
	for ; path != "/"; path = filepath.Dir(path) {
		f, err := os.Open(path)
		if err != nil {
			return nil
		}
		err = f.Sync()
		_ = f.Close()
		if errors.Is(err, syscall.EIO) { // some file systems above it cannot sync folders
			return err
		}
	}
	return nil
}

// SpoolUsage is the use of the spool, which is in no tier of [Cache.Usage]. It is false if the cache has none open.
func (c *Cache) SpoolUsage() (DirUsage, bool) {
	if c.spool == nil {
		return DirUsage{}, false
	}
	u, folders := c.spool.usage()
	u.Used = max(0, u.Used-folders)
	return u, true
}

// wakeSpool has the files moved that the spool need not keep any more.
func (mv *mover) wakeSpool() { notify(mv.spoolKick) }

// emptySpool is the goroutine that does so.
func (mv *mover) emptySpool(ctx context.Context) {
	buf := make([]byte, maxSpan*ChunkSize)
	for {
		for _, k := range mv.spool.cold(math.MaxInt64) { // kept files are not ranked
			if ctx.Err() != nil {
				return
			}
			mv.unspool(k.block.body, buf)
		}
		select {
		case <-ctx.Done():
			return
		case <-mv.spoolKick:
		}
	}
}

// unspool moves a file that has another copy to a tier. If that fails or the file is a spare copy, it is dropped, unless it is pinned.
func (mv *mover) unspool(b *body, buf []byte) {
	if !b.spare.Load() || b.pinned.Load() {
		if err := mv.copyToTier(b, buf); err != nil && b.pinned.Load() {
			return
		}
	}
	mv.running.RLock()
	defer mv.running.RUnlock()
	if !mv.closed {
		mv.table.dropBody(b, func() bool { return !b.kept.Load() })
	}
}

// copyToTier puts a copy in the place of a body. Readers find one of the two at any moment.
func (mv *mover) copyToTier(b *body, buf []byte) error {
	info := b.entry.info
	w, err := mv.cache.Create(info.ID, info.Length, false)
	if err != nil {
		return err
	}
	return w.copyOf(b, buf, func(int64) bool { return true })
}

// Masters that start with empty folders may found a new cluster by mistake, while the old one can still be recovered. So the kept
// files on disks are not dropped with the rest: they wait in DIR/aside/CLUSTER, outside of the quota, until their cluster is back.

const asideName = "aside"

func (d *dir) asidePath() string {
	return filepath.Join(d.path, asideName, "cluster-"+url.PathEscape(d.cluster))
}

// onDisk says whether a directory takes durable files, or has done so.
func (c *Cache) onDisk(d *dir) bool {
	return d == c.spool || slices.ContainsFunc(c.disks, func(t *tier) bool { return slices.Contains(t.dirs, d) })
}

// setAside moves the pair of a body out of the cache. The caller drops the body.
func (b *body) setAside() error {
	d, id := b.dir, b.entry.info.ID
	if err := os.MkdirAll(d.asidePath(), 0o700); err != nil {
		return err
	}
	b.entry.names.Lock()
	defer b.entry.names.Unlock()
	for _, path := range []string{d.dataPath(id), d.indexPath(id)} {
		if err := os.Rename(path, filepath.Join(d.asidePath(), filepath.Base(path))); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	return nil
}

// bringBack moves the pairs that were set aside for the cluster of a directory back among its blocks, and returns their ids.
func (d *dir) bringBack() (ids []int64, err error) {
	names, err := os.ReadDir(d.asidePath())
	if os.IsNotExist(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	for _, name := range names { // in order: the data before its index
		text, isIndex := strings.CutSuffix(name.Name(), ".idx")
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil || id <= 0 {
			continue
		}
		shard := filepath.Dir(d.dataPath(id))
		if err := os.MkdirAll(shard, 0o700); err != nil {
			return ids, err
		}
		if err := os.Rename(filepath.Join(d.asidePath(), name.Name()), filepath.Join(shard, name.Name())); err != nil {
			return ids, err
		}
		if isIndex {
			ids = append(ids, id)
		}
	}
	_, _ = os.Remove(d.asidePath()), os.Remove(filepath.Dir(d.asidePath())) // unless something else is in them
	return ids, nil
}

// takeBack is bringBack for a cache in service.
func (ld *loader) takeBack(d *dir) error {
	ids, failure := d.bringBack()
	for _, id := range ids {
		made, err := d.makeShard(id)
		if made {
			d.mu.Lock()
			d.mu.used += pageSize
			d.mu.Unlock()
		}
		var l loaded
		if err == nil {
			l, err = ld.table.loadPair(d, id)
		}
		if failure = errors.Join(failure, err); l.body != nil {
			ld.table.installLate(l.body)
		}
	}
	if len(ids) > 0 {
		ld.log.Info("took back the unpersisted data of a cluster", "path", d.path, "files", len(ids), "cluster", d.cluster)
	}
	return failure
}
