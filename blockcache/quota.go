package blockcache

import "path/filepath"

// SetQuota changes how much a directory may hold while the cache is in use. If it holds more, nothing is added to it until
// the evictor, which starts at once, has removed the coldest blocks.
func (c *Cache) SetQuota(path string, quota int64) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if quota <= 0 {
		return refuse(path, "the quota must be above 0")
	}
	for _, d := range c.dirs {
		if d.path != path {
			continue
		}
		d.quota.Store(quota)
		c.wake()
		if err := d.measure(); !d.isFailed() {
			return err
		}
		return nil
	}
	return refuse(path, "it is not a directory of this cache")
}

// aboveQuota says whether a directory holds more than it may, because its quota was lowered.
func (c *Cache) aboveQuota() bool {
	for _, d := range c.dirs {
		if s := d.state(); s.used > s.limit && d != c.spool {
			return true
		}
	}
	return false
}
