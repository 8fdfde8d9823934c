package blockcache

// Cluster returns the cluster that the cached ids belong to. It is empty if there is none yet, or if the directories disagree.
func (c *Cache) Cluster() (cluster string) {
	c.cluster.Lock()
	defer c.cluster.Unlock()
	for _, d := range c.dirs {
		switch {
		case d.isFailed() || d.cluster == "":
		case cluster != "" && cluster != d.cluster:
			return ""
		default:
			cluster = d.cluster
		}
	}
	return cluster
}

// SetCluster says which cluster's masters the file ids come from; call it before
// anything is acquired. An id means nothing in another cluster, nor after the
// masters were formatted: what directories hold from before is dropped, and
// handles from before find nothing and keep nothing. dropped is how many bytes
// that was. Kept files on disks are set aside until their cluster is named again.
func (c *Cache) SetCluster(cluster string) (dropped int64, err error) {
	c.running.RLock()
	defer c.running.RUnlock()
	if c.closed {
		return 0, nil
	}
	c.cluster.Lock()
	defer c.cluster.Unlock()
	other := map[*dir]bool{}
	for _, d := range c.dirs {
		if !d.isFailed() && d.cluster != cluster {
			other[d] = true
		}
	}
	if len(other) == 0 {
		return 0, nil
	}
	for d := range other {
		d.restartPack(d.cluster) // first: then no file is dormant, or becomes so
		dropped += d.takeLoss().bytes
	}
	aside := map[*dir]int64{}
	for _, e := range c.entries() {
		e.mu.Lock()
		b := e.mu.body
		e.mu.Unlock()
		switch {
		case b != nil && !other[b.dir]:
		case b != nil && b.kept.Load() && b.dir.cluster != "" && c.onDisk(b.dir):
			if err := b.setAside(); err != nil {
				return dropped, err
			}
			c.expel(e)
			aside[b.dir] += e.info.Length
		default:
			dropped += c.expel(e)
		}
	}
	for d, bytes := range aside {
		c.log.Warn("set aside data of another cluster that no under file system has; remove the folder if that cluster does not come back",
			"path", d.asidePath(), "bytes", bytes)
		if err := syncUpwards(d.asidePath()); err != nil {
			return dropped, err
		}
	}
	for d := range other {
		d.restartPack(cluster)
		if d.isFailed() { // it keeps its old cluster, and will be asked again
			continue
		}
		if err := d.writeIdentity(identity{d.storeID, cluster}); err != nil {
			if judge(err) != faultDevice {
				return dropped, err
			}
			c.failDir(d, err)
			continue
		}
		d.cluster = cluster
		if err := c.takeBack(d); err != nil {
			c.log.Error("cannot take back all data that was set aside; restart the worker to try again", "path", d.asidePath(), "err", err)
		}
	}
	if dropped > 0 {
		c.log.Info("dropped the cached data of another cluster", "bytes", dropped, "cluster", cluster)
	}
	return dropped, nil
}
