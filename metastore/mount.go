package metastore

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/secrets"
)

// Mount binds a directory of the namespace to a directory of an under file
// system. Mounts may be nested; the deepest one rules. Options, Secrets and
// Intents are not to be modified.
type Mount struct {
	ID       int64 // from 1, never used twice; 0: no mount
	Path     string
	UFS      string // as the user wrote it; its password, and the values of secret options, may be sealed
	ReadOnly bool
	Shared   bool // may overlap with another mount's UFS
	Options  map[string]string
	Secrets  []string // the options whose values are not to be shown; sorted
	Policy   Policy   // of the files that are in no deeper mount
	Intents  []Intent // changes that the UFS has yet to follow, in their order
	Followed bool     // it has a sync interval by default
}

// ufsPath is the URI of rel, a path within the mount without leading slash.
func (m Mount) ufsPath(rel string) string {
	switch {
	case m.ID == 0:
		return ""
	case rel == "":
		return m.UFS
	}
	return strings.TrimRight(m.UFS, "/") + "/" + rel
}

// mountTable is all mounts by path. A table is never changed: a command makes
// a new one.
type mountTable map[string]Mount

// nearest is the deepest mount that clean path p is in; zero if there is none.
func (t mountTable) nearest(p string) Mount {
	for ; ; p = path.Dir(p) {
		if m, ok := t[p]; ok || p == "/" {
			return m
		}
	}
}

// sorted returns the mounts by path.
func (t mountTable) sorted() []Mount {
	return slices.SortedFunc(maps.Values(t), func(a, b Mount) int { return strings.Compare(a.Path, b.Path) })
}

// below returns the mounts strictly under p, by path.
func (t mountTable) below(p string) []Mount {
	var found []Mount
	for _, at := range slices.Sorted(maps.Keys(t)) {
		if at != p && inside(at, p) {
			found = append(found, t[at])
		}
	}
	return found
}

// overlap returns a mount whose UFS is the given one, is above it or below it.
func (t mountTable) overlap(ufs string) (Mount, bool) {
	for _, at := range slices.Sorted(maps.Keys(t)) {
		one, other := ufs, t[at].UFS
		if secrets.HoldsSealed(one) || secrets.HoldsSealed(other) { // such passwords cannot be compared
			one, other = secrets.MaskURI(one), secrets.MaskURI(other)
		}
		if one, other = canonicalUFS(one), canonicalUFS(other); inside(one, other) || inside(other, one) {
			return t[at], true
		}
	}
	return Mount{}, false
}

// with returns the table with m added or replaced.
func (t mountTable) with(m Mount) mountTable {
	t = maps.Clone(t)
	t[m.Path] = m
	return t
}

// without returns the table without the mount at p.
func (t mountTable) without(p string) mountTable {
	t = maps.Clone(t)
	delete(t, p)
	return t
}

func (t mountTable) byID(id int64) Mount {
	for _, m := range t {
		if m.ID == id {
			return m
		}
	}
	return Mount{}
}

// mountList is the part of a store that keeps the mounts.
type mountList struct {
	*core
	mounts mountTable // guarded by mu
}

// Mounts returns all mounts, by path.
func (l *mountList) Mounts() []Mount {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mounts.sorted()
}

// MountAt is the deepest mount that an absolute path is in, whether anything is
// there or not; zero if there is none.
func (l *mountList) MountAt(p string) Mount {
	p = path.Clean("/" + p)
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mounts.nearest(p)
}

// setMount writes a mount's record.
func (l *mountList) setMount(t *records, m Mount) {
	t.put(mountKey(m.Path), marshal(mountRecord(m)))
	l.mounts = l.mounts.with(m)
	t.countMountChange()
}

// removeMount removes a mount's record.
func (l *mountList) removeMount(t *records, m Mount) {
	t.put(mountKey(m.Path), nil)
	l.mounts = l.mounts.without(m.Path)
	t.countMountChange()
}

// canonicalUFS brings the spellings of one UFS to one: the case of scheme and
// host and slashes at the end do not count.
func canonicalUFS(ufs string) string {
	scheme, rest, ok := strings.Cut(ufs, "://")
	if ok {
		host, dir, _ := strings.Cut(rest, "/")
		ufs = strings.ToLower(scheme) + "://" + strings.ToLower(host) + "/" + dir
	}
	return strings.TrimRight(ufs, "/")
}

// inside: p is dir or below it.
func inside(p, dir string) bool {
	dir = strings.TrimRight(dir, "/")
	return strings.HasPrefix(p, dir) && (len(p) == len(dir) || p[len(dir)] == '/')
}

// AddMount mounts an under file system. The mount point must not exist, or be an
// empty directory; its parent must. It may be inside another mount, also a
// read-only one. Its Result has the Mount and the mount point's Inode.
type AddMount struct {
	Header
	Path     string
	UFS      string // URI of a directory
	ReadOnly bool
	// Shared: the UFS may be, be in, or contain that of another mount.
	Shared  bool
	Options map[string]string
	Secrets []string // names of options whose values are not to be shown

	Write WritePolicy `pb:"WritePolicy"`
	Read  ReadPolicy  `pb:"ReadPolicy"`

	Followed bool // see [Mount]
}

// Encode is the command as the log holds it.
func (c AddMount) Encode() []byte { return encode(c) }

func (c AddMount) name() string { return "mount" }

func (c AddMount) apply(t *tree) (*Result, error) {
	clean, err := CleanPath(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	f := t.walk(clean)
	if err := c.allowed(t, f); err != nil {
		return nil, err
	}
	m := Mount{ID: t.s.state.nextMount, Path: clean, UFS: c.UFS,
		ReadOnly: c.ReadOnly, Shared: c.Shared, Options: c.Options, Secrets: secretsAmong(c.Options, c.Secrets),
		Policy: Policy{Write: c.Write, Read: c.Read}, Followed: c.Followed}
	if err := policyAllowed(c.name(), m); err != nil {
		return nil, err
	}
	t.s.state.nextMount++
	t.s.setMount(&t.records, m)
	n := c.mountPoint(t, f)
	n.MountID = m.ID
	t.update(n)
	return &Result{Inode: *n, Path: clean, Mount: m}, nil
}

func (c AddMount) allowed(t *tree, f found) error {
	table := t.s.mounts
	if m, ok := table[f.path]; ok {
		return errorf(c.name(), f.path, syscall.EEXIST, "Mount point %s already exists: it shows %s; unmount it, or choose another path", f.path, secrets.MaskURI(m.UFS))
	}
	if c.UFS == "" {
		return errorf(c.name(), f.path, syscall.EINVAL, "Nothing to mount at %s: the UFS path is empty", f.path)
	}
	if other, ok := table.overlap(c.UFS); ok && !c.Shared {
		return errorf(c.name(), f.path, syscall.EEXIST,
			"UFS path %s overlaps with %s, which is mounted at %s; mount it as shared to allow that",
			secrets.MaskURI(c.UFS), secrets.MaskURI(other.UFS), other.Path)
	}
	switch {
	case f.inode != nil && (!f.inode.Dir || f.inode.Children > 0):
		return errExists(c.name(), f.path)
	case f.inode == nil && !f.deepest.Dir:
		return errThrough(c.name(), f.path, f.deepestPath, f.deepest)
	case f.inode == nil && strings.Contains(relative(f.path, f.deepestPath), "/"):
		return errNotExist(c.name(), f.path[:strings.LastIndexByte(f.path, '/')])
	}
	return nil
}

// mountPoint makes the directory, or makes the empty one that is there as good
// as new. It gets a new id, so that what was under way for the old one ends with
// ESTALE; "/" keeps its own.
func (c AddMount) mountPoint(t *tree, f found) *Inode {
	if f.inode == nil {
		return t.makeDir(f.deepest.ID, relative(f.path, f.deepestPath), 0, true)
	}
	n := t.newInode(f.inode.ParentID, f.inode.Name)
	if f.inode.ID == RootID {
		n.ID = RootID
	}
	n.Dir, n.Completed, n.Persistence = true, true, Persisted
	n.Mode, n.Xattr = f.inode.Mode, f.inode.Xattr
	n.ACL, n.DefaultACL = f.inode.ACL, f.inode.DefaultACL
	n.Owner, n.Group = cmp.Or(n.Owner, f.inode.Owner), cmp.Or(n.Group, f.inode.Group)
	return n
}

// UpdateMount replaces a mount's settings, all of them but its Policy. Options
// that were secret still are. Its Result has the Mount.
type UpdateMount struct {
	Header
	Path     string
	ReadOnly bool
	Shared   bool
	Options  map[string]string
	Secrets  []string // names of options whose values are not to be shown
}

// Encode is the command as the log holds it.
func (c UpdateMount) Encode() []byte { return encode(c) }

func (c UpdateMount) name() string { return "updatemount" }

func (c UpdateMount) apply(t *tree) (*Result, error) {
	f, m, err := t.existingMount(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	m.ReadOnly, m.Shared, m.Options = c.ReadOnly, c.Shared, c.Options
	m.Secrets = secretsAmong(m.Options, slices.Concat(m.Secrets, c.Secrets))
	if err := policyAllowed(c.name(), m); err != nil {
		return nil, err
	}
	t.s.setMount(&t.records, m)
	return &Result{Inode: *f.inode, Path: f.path, Mount: m}, nil
}

// RemoveMount unmounts: the mount point and all that is under it leave the
// namespace. The UFS is not touched. Its Result has the Mount and the removed
// files. It is refused while the UFS has changes to follow, unless they are to be discarded.
type RemoveMount struct {
	Header
	Path    string
	Discard bool
}

// Encode is the command as the log holds it.
func (c RemoveMount) Encode() []byte { return encode(c) }

func (c RemoveMount) name() string { return "unmount" }

func (c RemoveMount) apply(t *tree) (*Result, error) {
	f, m, err := t.existingMount(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	if f.path == "/" {
		return nil, errorf(c.name(), f.path, syscall.EINVAL, "Cannot unmount the root mount point")
	}
	if below := t.s.mounts.below(f.path); len(below) > 0 {
		return nil, errorf(c.name(), f.path, syscall.EBUSY,
			"Cannot unmount %s: it contains mount point %s", f.path, below[0].Path)
	}
	if n := t.log().of(m.ID).changes; n > 0 && !c.Discard {
		return nil, errorf(c.name(), f.path, syscall.EBUSY, "Cannot unmount %s: its under file system has not got %d of its changes yet", f.path, n)
	}
	for _, seq := range slices.Clone(t.log().of(m.ID).all) {
		t.endRecord(t.log().records[seq])
	}
	t.s.removeMount(&t.records, m)
	t.discard(f.inode)
	t.touchDir(f.inode.ParentID, -1)
	// The mount may have hidden a directory of the mount around it.
	t.unload(f.inode.ParentID)
	return &Result{Inode: *f.inode, Path: f.path, Mount: m}, nil
}

// existingMount is the mount at a path, which must be one.
func (t *namespace) existingMount(op, path string) (found, Mount, error) {
	f, err := t.existing(op, path)
	if err != nil {
		return found{}, Mount{}, err
	}
	m, ok := t.s.mounts[f.path]
	if !ok {
		return found{}, Mount{}, errorf(op, f.path, syscall.EINVAL, "%s is not a mount point", f.path)
	}
	return f, m, nil
}
