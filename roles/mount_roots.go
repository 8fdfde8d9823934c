package roles

import (
	"cmp"
	"slices"

	"goosefs/fuse"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/roles/daemon"
)

// publishMount lets commands on this host know which directory a mount point shows, until stop is called.
func publishMount(c *conf.Conf, point, root string) (stop func()) {
	r := recordOf(conf.RoleFuse, c)
	r.Point, r.Root = point, cmp.Or(root, "/")
	if c.String(socketsProperty) == "" {
		if stop, err := daemon.MountRegistry.Publish(r); err == nil { // publish has logged why that fails
			return stop
		}
	}
	return func() {}
}

// MountRoots returns, for each mount point of the configured cluster on this host, the directory of the namespace that it shows.
func MountRoots(c *conf.Conf) map[string]string {
	records, _ := daemon.MountRegistry.List(daemon.Trusted)
	roots := map[string]string{}
	for _, r := range records {
		ofCluster := slices.ContainsFunc(r.Masters, func(addr string) bool { return slices.Contains(c.MasterAddresses(), addr) })
		if m, mounted, _ := proc.MountAt(r.Point); ofCluster && mounted && m.Type == fuse.Type {
			roots[r.Point] = r.Root
		}
	}
	return roots
}
