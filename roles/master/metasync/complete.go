package metasync

import "goosefs/metastore"

// Complete reports whether a name that directory r lacks is absent, and stays so until a change is pushed. That needs a listing that the
// background refresh keeps up to date, or that never expires. It counts as a use of the listing.
func (l *Syncer) Complete(r metastore.Resolution, max MaxAge) bool {
	return hasAllNames(r, max.in(r.Mount)) && !l.mustList(r, max)
}

// hasAllNames is the part of [Syncer.Complete] that does not depend on the time.
func hasAllNames(r metastore.Resolution, max MaxAge) bool {
	switch {
	case r.Inode == nil || !r.Inode.Dir:
		return false
	case r.Mount.ID == 0:
		return true
	case max == CachedOnly || max >= 0 && !max.Refreshed():
		return false
	case r.Inode.Xattr[omittedXattr] != nil: // the source says why such a name is not shown
		return false
	}
	return r.Inode.ChildrenLoaded || NotInUFS(*r.Inode)
}
