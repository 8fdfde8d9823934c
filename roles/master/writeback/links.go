package writeback

import (
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// checkLinks returns a conflict if a change would pass through a symbolic link that the namespace takes for a plain directory or file.
// Whoever asked for the change could not know where it leads.
func (t *try) checkLinks(s store, k *task) error {
	follower, able := s.plain.(ufs.LinkFollower)
	if !able {
		return nil
	}
	paths := t.Store.PathsOf(k.Record)
	name, now := ufs.Parent(k.Name), path.Dir(paths[0])
	switch k.Kind {
	case metastore.Move:
		name, now = ufs.Parent(k.From), path.Dir(paths[1])
	case metastore.Attributes:
		name, now = k.Name, paths[0]
	}
	link, err := follower.DeepestLink(t.ctx, name)
	if err != nil || link == "" || k.Kind == metastore.Move && metastore.PathWithin(k.Name, link) {
		return err
	}
	for ; len(name) > len(link); name = ufs.Parent(name) { // later renames may have given the link another path
		now = path.Dir(now)
	}
	if known, _ := t.Store.FollowedLinkAt(now); known == now {
		return nil
	}
	t.learnLink(t.mount, now)
	return errorf(paths[0], syscall.ESTALE, "%s is a symbolic link in the under file system, and the change of %s does not follow it", now, paths[0])
}

// linkTries bounds the loads of a link. One does nothing if it meets the repetition of the change that has failed.
const linkTries = 5

// learnLink has the namespace load a link, once the changes behind it are over.
func (l *Log) learnLink(m metastore.Mount, link string) {
	if _, running := l.newLinks.LoadOrStore(link, true); running || l.SyncPath == nil {
		return
	}
	l.running.Go(func() {
		defer l.newLinks.Delete(link)
		over := func(uint64) (bool, error) { return l.Store.LastTouching(m.ID, nameIn(m, link)) == 0, nil }
		for range linkTries {
			if l.until(l.ctx, over) != nil {
				return
			}
			_ = l.SyncPath(l.ctx, link) // or the next refresh does
			if known, _ := l.Store.FollowedLinkAt(link); known == link {
				return
			}
		}
	})
}

// linkVersion returns the version of a symbolic link itself, or "" if the name is none.
func (t *try) linkVersion(s store, name string) (ufs.Version, error) {
	follower, able := s.plain.(ufs.LinkFollower)
	if !able {
		return "", nil
	}
	link, err := follower.ReadLink(t.ctx, name)
	if errno := ufs.Errno(err); errno == syscall.EINVAL || errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		err = nil
	}
	return link.Version, err
}
