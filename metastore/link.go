package metastore

import (
	"cmp"
	"strings"
	"syscall"

	"goosefs/metastore/metapb"
)

// Link gives a file another name. Each name has an inode with the file's number, and bytes of its own, which the UFS gets as a copy.
// Commands that change a file change it under all its names. Its Result has the new Inode.
type Link struct {
	Header
	Number   int64
	Revision int64 // ESTALE unless the file is at this one
	Path     string
	// ID, one of [ReserveIDs], has a copy of the file's bytes.
	ID        int64
	BlockSize int64  // 0: the store's
	Content   []byte // the copy, up to [MaxContent], if no worker has it
	Persist   bool   // the UFS is to get it
}

// mostLinks bounds the names that one command changes.
const mostLinks = 1000

// Encode is the command as the log holds it.
func (c Link) Encode() []byte { return encode(c) }

func (c Link) name() string { return "link" }

func (c Link) fill(m *metapb.Command) {
	m.Body = &metapb.Command_Link{Link: &metapb.Link{
		Number: c.Number, Revision: c.Revision, Path: c.Path, Id: c.ID, BlockSize: c.BlockSize, Content: c.Content, Persist: c.Persist,
	}}
}

func linkOf(h Header, m *metapb.Link) Link {
	return Link{Header: h, Number: m.Number, Revision: m.Revision, Path: m.Path, ID: m.Id, BlockSize: m.BlockSize, Content: m.Content, Persist: m.Persist}
}

func (c Link) apply(t *tree) (*Result, error) {
	v, err := t.vacancyAt(c.name(), c.Path, false)
	if err != nil {
		return nil, err
	}
	names := t.namesOf(c.Number)
	if err := c.allowed(t, names, v.path); err != nil {
		return nil, err
	}
	first := *t.endWithholding(names[0].inode)
	first.Number, first.Linked = first.FileNumber(), true
	t.update(t.stamp(&first))
	t.useReserved(c.ID)
	n := c.copyOf(t, first, v)
	if len(c.Content) > 0 {
		t.addContent(n.ID, c.Content, true)
	}
	t.insert(n)
	t.touchDir(n.ParentID, 1)
	if n.Symlink != "" {
		t.logLink(v.path, n)
	} else {
		t.logPut(v.path, n, Stored{})
	}
	t.mirror(n, nil)
	return &Result{Inode: *n, Path: v.path}, nil
}

// copyOf is the inode under the new name.
func (c Link) copyOf(t *tree, n Inode, v vacancy) *Inode {
	n.ID, n.ParentID, n.Name = c.ID, v.dir.ID, strings.Clone(v.name())
	n.Version, n.Outdated, n.Weak, n.SyncTime, n.CopyOf, n.Patched, n.FollowedLink = "", "", false, 0, 0, false, ""
	n.BlockSize, n.Persistence, n.Edit = cmp.Or(c.BlockSize, t.s.options.BlockSize), NotPersisted, NoEdit
	if c.Persist && n.Symlink == "" {
		n.Persistence = ToBePersisted
	}
	if n.Described = 0; n.Symlink != "" {
		n.Described = t.describedOfNewLink()
	}
	Entry{}.markArchived(&n)
	return &n
}

func (c Link) allowed(t *tree, names []found, to string) error {
	if len(names) == 0 {
		return errNoInode(c.name(), c.Number)
	}
	switch n, from := names[0].inode, names[0].path; {
	case n.Dir || !n.Completed:
		return errorf(c.name(), from, syscall.EPERM, "Cannot link to %s: it is a directory, or is being written", from)
	case t.s.mu.mounts.nearest(from).ID != t.s.mu.mounts.nearest(to).ID:
		return errorf(c.name(), from, syscall.EXDEV, "Linking %s to %s is a cross mount operation", to, from)
	case len(names) >= mostLinks:
		return errorf(c.name(), from, syscall.EMLINK, "%s has %d names already", from, mostLinks)
	case n.Revision != c.Revision:
		return errorf(c.name(), from, syscall.ESTALE, "%s has been changed since revision %d", from, c.Revision)
	case c.BlockSize < 0 || len(c.Content) > 0 && (int64(len(c.Content)) != n.Length || n.Length > MaxContent || n.Symlink != ""):
		return errorf(c.name(), from, syscall.EINVAL, "%s has %d bytes, and %d came along", from, n.Length, len(c.Content))
	case !t.isReserved(c.ID):
		return errNotReserved(c.name(), to, c.ID)
	}
	return nil
}
