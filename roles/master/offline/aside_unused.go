package offline

import (
	"maps"

	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/diff"
)

// Unused reports whether a namespace holds only what a master puts there by itself: an empty root, which belongs to the master's user or
// shows the configured under file system. When in doubt, it is used.
func Unused(store *metastore.Store, user, rootUFS string) bool {
	r, err := store.Resolve("/")
	if err != nil || r.Inode == nil {
		return false
	}
	root, stats := r.Inode, store.Stats()
	for _, mount := range store.Mounts() {
		if mount.Path != "/" || mount.UFS != rootUFS || len(store.Records(mount.ID)) > 0 {
			return false
		}
	}
	xattr := maps.Clone(root.Xattr)
	delete(xattr, core.PermissionsXattr)
	delete(xattr, diff.TopXattr)
	followed := string(root.Xattr[diff.TopXattr]) == diff.RightsOfTop(root).String()
	return root.Children == 0 && stats.Files == 0 &&
		(followed || root.Mode == 0o755 && (root.Owner == user && root.Group == user || root.Owner == "")) &&
		len(xattr)+len(root.ACL)+len(root.DefaultACL) == 0 && // settings, quotas and revocations are extended attributes
		len(store.AccessKeys()) == 0 && len(store.Multiparts("/", "", 0, 1)) == 0
}
