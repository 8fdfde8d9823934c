package metastore

// ChangeTimeFormat is the format from which on commands set [Inode.ChangeTime]. They do not say so themselves: it depends on
// [RaiseFormat], which all members apply at the same place in the log.
const ChangeTimeFormat = 7

// stamp notes in an inode, which is not shared yet, that the command changes it.
func (t *tree) stamp(n *Inode) *Inode {
	if t.s.mu.state.format >= ChangeTimeFormat {
		n.ChangeTime = t.shownTime()
	}
	return n
}

// shownTime is the time that the command gives to inodes. A mount has shown that of a listed change already.
func (t *tree) shownTime() int64 {
	if t.listed != nil {
		return t.listed.Time
	}
	return t.header.Time
}
