package access

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/metastore"
)

// Source is what matters to permissions of the under file system that a path is in.
type Source struct {
	At      string // where it is mounted
	Folder  string // its path, if it is a folder of this host
	Frozen  bool   // it is the state of a tree, whose files show those of all users
	Creator string // of a snapshot, unless that is a superuser

	InodeOf func(version string) (inode uint64, ok bool) // of a file in Folder
}

func (s Source) guarded() bool { return s.Folder != "" || s.Frozen }

// checkPath checks one requirement on the present state of the namespace.
func (k *Checker) checkPath(c caller, r requirement) error {
	chain, _, whole, err := k.Namespace.Chain(r.path)
	if err != nil {
		return err
	}
	return k.checkChain(c, r, chain, whole)
}

// checkChain is [check], and what the source of the path adds to it.
func (k *Checker) checkChain(c caller, r requirement, chain []metastore.Inode, whole bool) error {
	p := clean(r.path)
	source := k.sourceAt(p)
	if source.Frozen && whole && !chain[len(chain)-1].Dir {
		return permissionError(r, syscall.EACCES, "user=%s is not a superuser, and the frozen state %s shows the files of all users", c.user, source.At)
	}
	depth := len(names(source.At))
	hosted := c.neighbor != nil && source.Folder != ""
	if k.Off() {
		if !hosted {
			return nil
		}
		chain = slices.Clone(chain)
		for i := range min(depth+1, len(chain)) { // only the inodes below have the folder's modes
			chain[i].Mode, chain[i].ACL = 0o777, nil
		}
	}
	if err := check(c, r, chain, whole); err != nil || !hosted || p == source.At && r.action == toStat {
		return err
	}
	if !c.hostAllows(r, source, names(p)[depth:], chain[min(depth+1, len(chain)):]) {
		return permissionError(r, syscall.EACCES, "user=%s, path=%s: it is in the folder %s of this host, where that user may not %s it; change the permissions there",
			c.user, r.path, source.Folder, r.op)
	}
	return nil
}

func (k *Checker) sourceAt(p string) Source {
	if k.SourceAt == nil {
		return Source{}
	}
	return k.SourceAt(p)
}

// guardedTree says whether a guarded source is at or below a path.
func (k *Checker) guardedTree(p string) bool {
	p = clean(p)
	return k.sourceAt(p).guarded() || k.MountPoints != nil && slices.ContainsFunc(k.MountPoints(), func(at string) bool {
		return strings.HasPrefix(at, strings.TrimSuffix(p, "/")+"/") && k.sourceAt(at).guarded()
	})
}

// concerns says whether anything can be in the way of a requirement.
func (k *Checker) concerns(r requirement) bool {
	return !k.Off() || k.sourceAt(clean(r.path)).guarded() || r.recursive && k.guardedTree(r.path)
}

func clean(p string) string { return path.Clean("/" + p) }

// checkVersion checks the use of the bytes that have an id.
func (k *Checker) checkVersion(c caller, id int64, a action) error {
	r := requirement{op: "read", action: a}
	if a != toStat {
		r.op = "write"
	}
	for range versionTries {
		f, reserved, err := k.FileOf(id)
		if err != nil {
			return err
		}
		if r.path = f.Path; reserved {
			return k.checkReserved(c, id)
		}
		chain, _, whole, err := k.Namespace.Chain(f.Path)
		switch {
		case err != nil:
			return err
		case f.Gone: // it stands where it was, in as many directories as are left
			chain = append(slices.Clip(chain[:min(len(chain), len(names(f.Path)))]), f.Inode)
		case !whole || chain[len(chain)-1].ID != f.ID:
			continue // it was moved just now
		}
		return k.withoutHiddenPath(c, r.path, k.checkChain(c, r, chain, true))
	}
	return k.withoutHiddenPath(c, r.path, permissionError(r, syscall.EAGAIN, "path=%s changes too often", r.path))
}

const versionTries = 8

// checkReserved keeps users from the ids that others were given for new files.
func (k *Checker) checkReserved(c caller, id int64) error {
	if k.HolderOf == nil {
		return nil
	}
	if holder, known := k.HolderOf(id); known && holder != c.user {
		return permissionError(requirement{op: "write", path: "a new file"}, syscall.EACCES, "user=%s, the id %d is reserved for %s", c.user, id, cmp.Or(holder, "others"))
	}
	return nil
}

// checkUnpublished is [Checker.checkReserved] for an id that may belong to a file by now, whose permissions then count.
func (k *Checker) checkUnpublished(c caller, id int64) error {
	refusal := k.checkReserved(c, id)
	if refusal == nil {
		return nil
	}
	if _, reserved, err := k.FileOf(id); reserved || err != nil && !absent(err) {
		return refusal
	}
	return nil
}
