package snapshots

import (
	"cmp"
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/ufs"
)

// capturePast takes a tree as its bucket had it at an instant. The directory need not exist any more.
func (s *Service) capturePast(ctx context.Context, dir metastore.Resolution, at time.Time, creator metastore.Header) (*capture, error) {
	var entries []ufs.Info
	var undated []string
	err := s.Leader.Read(ctx, dir.Mount, func(ctx context.Context, u ufs.UFS) (err error) {
		b, is := u.(bucket)
		if !is {
			return errorf(dir.Path, syscall.ENOTSUP, "The source of %s keeps no past: only a bucket with versioning does", dir.Path)
		}
		entries, undated, err = b.ListAt(ctx, below(dir.Path, dir.Mount.Path), at)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, errorf(dir.Path, syscall.ENOENT, "The bucket had nothing in %s at %s, or a lifecycle rule has removed it", dir.Path, at.Format(time.RFC3339Nano))
	}
	present, err := s.presentInodes(dir.Path)
	if err != nil {
		return nil, err
	}
	c := &capture{mount: dir.Mount}
	dirs := map[string]rights{"": {Owner: dir.Deepest.Owner, Group: dir.Deepest.Group}}
	for _, e := range entries {
		parent, taken := dirs[ufs.Parent(e.Name)]
		if !taken || excluded(path.Join(dir.Path, e.Name), e.Name) {
			continue
		}
		it := pastItem(e, at)
		if it.rights = pastRights(e, present[e.Name], parent, creator); it.Dir {
			dirs[it.Path] = it.rights
		}
		c.items = append(c.items, it)
	}
	for _, name := range undated {
		if !excluded(path.Join(dir.Path, name), name) {
			c.flaw(name, "may have been deleted before that time: the store does not say when it was")
		}
	}
	return c, nil
}

// presentInodes returns what the namespace knows of a tree, by the paths below it.
func (s *Service) presentInodes(dir string) (map[string]*metastore.Inode, error) {
	tree, err := s.Store.Subtree(dir)
	if err != nil || tree.Inode == nil {
		return nil, err
	}
	present := map[string]*metastore.Inode{}
	walk(tree, func(rel string, n *metastore.Inode) bool {
		if p := path.Join(dir, rel); rel != "" && n.MountID != 0 && !excluded(p, rel) {
			err = errNestedMount(p)
		}
		present[rel] = n
		return true
	})
	return present, err
}

// pastItem returns the item of an entry, without its rights.
func pastItem(e ufs.Info, at time.Time) item {
	a := cmp.Or(e.Attributes, &ufs.Attributes{})
	it := item{Path: e.Name, Dir: e.Dir, Modified: cmp.Or(a.ModTime, e.ModTime, at).UTC(), Xattr: a.Xattr}
	if !wire.IsSpecial(a.Link) {
		it.Link = a.Link
	}
	if it.isFile() {
		it.Size, it.Version = e.Size, string(e.Version)
	}
	return it
}

// pastRights decides the rights of an entry of the past. A bucket may have its mode, and never has more. The rest is that of the inode
// that has the name now. Without one, the entry belongs to its directory's owner if all could read it, and else to the creator.
func pastRights(e ufs.Info, now *metastore.Inode, parent rights, creator metastore.Header) rights {
	a := cmp.Or(e.Attributes, &ufs.Attributes{})
	r, public := rights{Owner: parent.Owner, Group: parent.Group, Mode: 0o644}, uint32(0o444)
	if e.Dir {
		r.Mode, public = 0o755, 0o555
	}
	known := now != nil && now.Dir == e.Dir && (now.Symlink == "") == (a.Link == "")
	if known {
		r = rightsOf(now)
	}
	if a.HasMode && len(r.ACL) == 0 {
		r.Mode = a.Mode
	}
	if !known && r.Mode&public != public {
		r.Owner, r.Group = creator.User, creator.Group
	}
	r.Mode = untrustedMode(r.Mode, e.Dir)
	return r
}
