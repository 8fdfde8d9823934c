package metastore

// stamp notes in an inode, which is not shared yet, that the command changes it.
func (t *tree) stamp(n *Inode) *Inode {
	if t.s.mu.state.format >= changeTimeFormat {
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
