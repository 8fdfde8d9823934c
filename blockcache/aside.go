package blockcache

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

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
func (c *Cache) takeBack(d *dir) error {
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
			l, err = c.loadPair(d, id)
		}
		if failure = errors.Join(failure, err); l.body != nil {
			c.installLate(l.body)
		}
	}
	if len(ids) > 0 {
		c.log.Info("took back the unpersisted data of a cluster", "path", d.path, "files", len(ids), "cluster", d.cluster)
	}
	return failure
}

// installLate is install while others can reach the cache. They may have asked for the file, and found nothing.
func (c *Cache) installLate(b *body) {
	for {
		c.files.Lock()
		asked := c.files.byID[b.entry.info.ID]
		if asked == nil && c.install(b) {
			c.rankFound(b)
		}
		c.files.Unlock()
		if asked == nil {
			return
		}
		c.expel(asked)
	}
}
