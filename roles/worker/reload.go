package worker

import "goosefs/internal/conf"

// Reload takes over what changed in the configuration of a running worker: the quotas of its folders.
func (w *Worker) Reload(c *conf.Conf) error {
	tiers, err := c.Tiers()
	if err != nil {
		return err
	}
	for _, t := range tiers {
		for _, d := range t.Dirs {
			if err := w.cache.SetQuota(d.Path, d.Quota); err != nil {
				w.log.Warn("the quota of a cache directory has no effect yet", "dir", d.Path, "err", err)
			}
		}
	}
	w.conf.Store(c)
	return nil
}
