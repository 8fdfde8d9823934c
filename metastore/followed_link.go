package metastore

import "syscall"

// A folder shows a symbolic link as the file or directory that it leads to, so that every client can read through it. The inode of such
// a followed link, and all below it, are second names of what lies elsewhere. No recursive change may reach them.

// FollowedLinkAt returns the path of the deepest followed link at or above a path, and its target. Both are empty if there is none.
// Links above the path's mount do not count.
func (s *Store) FollowedLinkAt(p string) (link, target string) {
	if p, err := CleanPath("resolve", p); err == nil {
		_ = s.read(func(t *tree) error { // a closed store has none
			link, target = t.followedLinkAt(t.walk(p).deepest)
			return nil
		})
	}
	return link, target
}

func (t *tree) followedLinkAt(n *Inode) (link, target string) {
	for ; n.MountID == 0 && n.ID != RootID; n = t.inode(n.ParentID) {
		if n.FollowedLink != "" {
			link, _ = t.pathOf(n)
			return link, n.FollowedLink
		}
	}
	return "", ""
}

// checkPassedLink refuses a change at or below an inode if a followed link has become known since the leader has allowed it.
func (h Header) checkPassedLink(t *tree, op string, id int64) error {
	if t.s.mu.state.format < followedLinkFormat || t.settling || nameless(id) {
		return nil
	}
	if link, _ := t.followedLinkAt(t.inode(id)); link != "" && link != h.PassedLink {
		return errorf(op, link, syscall.EPERM, "%s is a symbolic link, and this change does not follow links", link)
	}
	return nil
}

// retargets reports whether an entry is a followed link that leads elsewhere than the known one.
func (e Entry) retargets(n *Inode) bool {
	return e.FollowedLink != "" && n.FollowedLink != "" && e.FollowedLink != n.FollowedLink
}

// markLink records that a known inode is a followed link, or is none. It keeps its id, and so what is cached of it.
func (l *loading) markLink(old *Inode, e Entry) {
	n := *old
	n.FollowedLink = e.FollowedLink
	l.update(&n)
	l.changed++
}

// eachOwnBelow is [tree.eachBelow] without followed links and what is behind them.
func (t *tree) eachOwnBelow(dir *Inode, fn func(*Inode) error) error {
	return t.eachBelowExcept(dir, func(n *Inode) bool { return n.FollowedLink != "" }, fn)
}
