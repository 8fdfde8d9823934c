package metastore

import "syscall"

// ownersOf returns the owner and the group for the record that makes an inode in its UFS.
func (t *tree) ownersOf(n *Inode) (owner, group string) {
	if t.s.mu.state.format < ownersFormat {
		return "", ""
	}
	return n.Owner, n.Group
}

// inheritGroup gives a new inode the group of a directory that has the set-group-ID bit, and a new directory the bit too. A mount has done
// that for a listed change.
func (t *tree) inheritGroup(n, dir *Inode) {
	if dir.Mode&syscall.S_ISGID == 0 || t.listed != nil || t.s.mu.state.format < ownersFormat {
		return
	}
	if n.Group = dir.Group; n.Dir {
		n.Mode |= syscall.S_ISGID
	}
}

func (r *Record) setsOwner() bool { return r.Owner != "" || r.Group != "" }

// TakesDenials reports whether commands may have a [SetAttribute.Deny].
func (s *Store) TakesDenials() bool { return s.Format() >= ownersFormat }
