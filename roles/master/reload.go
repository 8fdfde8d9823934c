package master

import (
	"slices"

	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
)

// Reload takes over what changed in the configuration of a running master: the options of all under file systems, such as keys,
// and the mounts that it no longer expects. With an error nothing has changed.
func (m *Master) Reload(c *conf.Conf) error {
	changed, err := m.core.Sources.SetOptions(UFSOptions(c))
	if err != nil {
		return err
	}
	m.conf.Store(c)
	expected := expectedPaths(c.List(expectedProperty))
	m.expected.drop(func(path string) bool { return !slices.Contains(expected, path) })
	if changed {
		var mounts []int64
		for _, mount := range m.core.Store.Mounts() {
			mounts = append(mounts, mount.ID)
		}
		m.core.Workers.Tell(&clusterpb.WorkerOrders{ForgetMounts: mounts})
	}
	return nil
}
