package access

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/metastore"

	"golang.org/x/sys/unix"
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

// account is a neighbor, as the kernel of this host would see it.
type account struct {
	uid    uint32
	groups []string // numbers
}

// entry is a file or directory of this host.
type entry struct {
	path     string // without symbolic links
	inode    uint64
	uid, gid uint32
	mode     fs.FileMode
	acl      []byte // as in its extended attribute; empty: it has none
}

func statEntry(p string) (entry, error) {
	info, err := os.Lstat(p)
	if err != nil {
		return entry{}, err
	}
	stat := info.Sys().(*syscall.Stat_t)
	e := entry{path: p, inode: stat.Ino, uid: stat.Uid, gid: stat.Gid, mode: info.Mode()}
	const name = "system.posix_acl_access"
	n, err := unix.Lgetxattr(p, name, nil)
	if err == nil {
		e.acl = make([]byte, n)
		n, err = unix.Lgetxattr(p, name, e.acl)
	}
	switch err {
	case nil:
		e.acl = e.acl[:n]
	case unix.ENODATA, unix.ENOTSUP:
		e.acl = nil
	default:
		return entry{}, err
	}
	return e, nil
}

// The tags of the entries of an access control list that the mode does not show.
const (
	tagUser        = 0x02
	tagOwningGroup = 0x04
	tagGroup       = 0x08
)

// has decides as acl(5) does.
func (a account) has(e entry, want right) bool {
	mode := right(e.mode.Perm())
	if e.uid == a.uid {
		return mode>>6&want == want
	}
	if mode&0o070 == 0 {
		e.acl = nil // as in Linux
	}
	member := func(gid uint32) bool { return slices.Contains(a.groups, strconv.FormatUint(uint64(gid), 10)) }
	masked := mode>>3&want == want // with a list, the group's bits are its mask
	matched := len(e.acl) == 0 && member(e.gid)
	granted := matched
	for b := e.acl[min(4, len(e.acl)):]; len(b) >= 8; b = b[8:] {
		tag, id := binary.LittleEndian.Uint16(b), binary.LittleEndian.Uint32(b[4:])
		gives := right(binary.LittleEndian.Uint16(b[2:]))&want == want
		switch {
		case tag == tagUser && id == a.uid:
			return gives && masked
		case tag == tagOwningGroup && member(e.gid), tag == tagGroup && member(id):
			matched, granted = true, granted || gives
		}
	}
	if matched {
		return granted && masked
	}
	return mode&want == want
}

// maxLinks is how many symbolic links Linux follows in one path.
const maxLinks = 40

// hostWalk resolves a path as the kernel would for an account.
type hostWalk struct {
	account
	links   int
	movable bool // the account can change a directory on the way, and so where the path leads
}

// child looks a name up in a directory.
func (w *hostWalk) child(dir entry, name string) (entry, error) {
	if dir.mode.IsDir() && !w.has(dir, search) {
		return entry{}, syscall.EACCES
	}
	w.movable = w.movable || dir.uid == w.uid || w.has(dir, write) && dir.mode&fs.ModeSticky == 0
	e, err := statEntry(path.Join(dir.path, name))
	w.movable = w.movable || err == nil && e.uid == w.uid
	return e, err
}

// follow is where e, which is in dir, leads.
func (w *hostWalk) follow(dir, e entry) (entry, error) {
	if e.mode.Type() != fs.ModeSymlink {
		return e, nil
	}
	if w.links++; w.links > maxLinks {
		return entry{}, syscall.ELOOP
	}
	target, err := os.Readlink(e.path)
	if err != nil {
		return entry{}, err
	}
	return w.resolve(dir, target)
}

// resolve finds a path, which may be relative to dir.
func (w *hostWalk) resolve(dir entry, p string) (_ entry, err error) {
	if path.IsAbs(p) {
		if dir, err = statEntry("/"); err != nil {
			return entry{}, err
		}
	}
	for _, name := range names(p) {
		e, err := w.child(dir, name)
		if err == nil {
			dir, err = w.follow(dir, e)
		}
		if err != nil {
			return entry{}, err
		}
	}
	return dir, nil
}

func names(p string) []string { return strings.FieldsFunc(p, func(r rune) bool { return r == '/' }) }

// hostAllows says whether a neighbor could do in a folder of this host what it asks of a mount of that folder. below are the names
// from the folder to the path, and known their inodes, as far as the namespace has them. What has not reached the folder yet is left
// to the modes in the namespace.
func (c caller) hostAllows(r requirement, in Source, below []string, known []metastore.Inode) bool {
	w := &hostWalk{account: *c.neighbor}
	at, err := w.resolve(entry{}, in.Folder)
	if err != nil {
		return false
	}
	for i, name := range below {
		dir, last, has := at, i == len(below)-1, i < len(known)
		makes := r.action == toMake || r.action == toEnsure || r.action == toWrite && len(known) < len(below)
		renames := last && (makes || r.action == toRemove || r.action == toRemoveAll)
		if at, err = w.child(dir, name); errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			if n := len(known); n == len(below) && fromHost(&known[n-1]) && !c.owns(&known[n-1]) {
				return false // it is gone, or on its way here: where the cached bytes are from, the neighbor may have no access
			}
			return has || !makes || w.has(dir, write)
		} else if err != nil {
			return false
		}
		// The servers write the folder, so what the neighbor made through them is theirs there.
		if has && c.owns(&known[i]) && at.mode.Type() != fs.ModeSymlink && (at.uid == 0 || int(at.uid) == os.Geteuid()) {
			at.uid = w.uid
		}
		if renames {
			sticky := dir.mode&fs.ModeSticky != 0 && dir.uid != w.uid && at.uid != w.uid
			closed := at.mode.IsDir() && (!has || r.action == toRemoveAll && known[i].Children > 0) && !w.has(at, read|write|search)
			return w.has(dir, write) && !sticky && !closed
		}
		if last && has && known[i].Symlink != "" && (r.action == toStat || r.action == toRead) {
			return true // the link itself, which has no bytes
		}
		if at, err = w.follow(dir, at); err != nil {
			return false
		}
		// The namespace may have seen another file here, through a link that the neighbor has taken away since.
		if last && has && w.movable && fromHost(&known[i]) && !c.owns(&known[i]) {
			if inode, ok := in.InodeOf(known[i].Version); ok && inode != at.inode {
				return false
			}
		}
	}
	return w.mayUse(r, at)
}

// fromHost says whether the folder has, or had, the bytes of a file.
func fromHost(n *metastore.Inode) bool {
	return !n.Dir && n.Version != "" && n.Persistence == metastore.Persisted
}

// mayUse is [checkInode] for an entry of the host.
func (a account) mayUse(r requirement, e entry) bool {
	owns := e.uid == a.uid
	switch r.action {
	case toStat:
		return e.mode.IsDir() || a.has(e, read)
	case toRead:
		return a.has(e, read)
	case toAccess:
		return a.has(e, r.rights)
	case toWrite:
		return a.has(e, write)
	case toFill:
		return owns || a.has(e, write)
	case toChange:
		return owns || r.changes.others && !e.mode.IsDir() && a.has(e, write)
	}
	return owns
}
