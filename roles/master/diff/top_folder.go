package diff

import (
	"fmt"

	"goosefs/metastore"
	"goosefs/ufs"
)

// TopXattr has the [TopRights] that the mount point of a local folder has last taken from it.
const TopXattr = "goosefs.folder"

// TopRights are the mode, owner and group of a mount point. That of a local folder follows the folder in each of the three, until somebody
// changes that one in the namespace.
type TopRights struct {
	Mode         uint32
	Owner, Group string
}

const topFormat = "%o %q %q"

// String is the value of [TopXattr].
func (r TopRights) String() string { return fmt.Sprintf(topFormat, r.Mode, r.Owner, r.Group) }

// RightsOfTop returns the rights that a mount point has.
func RightsOfTop(n *metastore.Inode) TopRights { return TopRights{n.Mode, n.Owner, n.Group} }

// UnchangedTop returns the rights that a mount point has unless somebody has changed them. user and group are those of the masters.
func UnchangedTop(n *metastore.Inode, user, group string) (r TopRights) {
	if _, err := fmt.Sscanf(string(n.Xattr[TopXattr]), topFormat, &r.Mode, &r.Owner, &r.Group); err == nil {
		return r
	}
	if n.ChangeTime == 0 { // it belongs to whoever has mounted it
		user, group = n.Owner, n.Group
	}
	return TopRights{0o755, user, group}
}

// FollowedTop returns the rights that a mount point gets by its folder, and what counts as unchanged from then on. A mode that somebody has
// set stays, but lets nobody read or enter whom the folder keeps out.
func FollowedTop(has, unchanged TopRights, folder ufs.Info) (gets, taken TopRights) {
	gets, taken = has, unchanged
	mode := modeBitsOf(folder)
	if has.Mode == unchanged.Mode {
		gets.Mode, taken.Mode = mode, mode
	} else {
		gets.Mode = narrowed(has.Mode, mode|mode&0o011<<1)
	}
	if has.Owner == unchanged.Owner {
		gets.Owner, taken.Owner = folder.Owner, folder.Owner
	}
	if has.Group == unchanged.Group {
		gets.Group, taken.Group = folder.Group, folder.Group
	}
	return gets, taken
}
