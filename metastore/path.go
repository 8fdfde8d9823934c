package metastore

import (
	"path"
	"strings"
	"syscall"
)

const (
	maxPath = 4096
	maxName = 255
)

// CleanPath brings an absolute path to its one spelling: single slashes, no
// ".", no slash at the end. It refuses what cannot name anything: a relative
// or empty path, "..", NUL, a name over 255 or a path over 4,096 bytes.
func CleanPath(op, p string) (string, error) {
	switch {
	case !strings.HasPrefix(p, "/"):
		return "", errorf(op, p, syscall.EINVAL, "Path %q is not absolute.", p)
	case len(p) > maxPath:
		return "", errorf(op, p[:maxPath], syscall.ENAMETOOLONG, "Path of %d bytes is longer than %d.", len(p), maxPath)
	case strings.IndexByte(p, 0) >= 0:
		return "", errorf(op, p, syscall.EINVAL, "Path %q contains a NUL byte.", p)
	}
	var clean strings.Builder
	clean.Grow(len(p))
	for name := range strings.SplitSeq(p, "/") {
		switch {
		case name == "" || name == ".":
			continue
		case name == "..":
			return "", errorf(op, p, syscall.EINVAL, "Path %q contains \"..\".", p)
		case len(name) > maxName:
			return "", errorf(op, p, syscall.ENAMETOOLONG, "Path %q has a name longer than %d bytes.", p, maxName)
		}
		clean.WriteByte('/')
		clean.WriteString(name)
	}
	if clean.Len() == 0 {
		return "/", nil
	}
	return clean.String(), nil
}

// validName: name can be a directory's entry.
func validName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= maxName &&
		!strings.ContainsAny(name, "/\x00")
}

// relative is the clean path p seen from dir, which it is inside: no leading
// slash, "" for dir itself.
func relative(p, dir string) string {
	return strings.TrimPrefix(strings.TrimPrefix(p, strings.TrimRight(dir, "/")), "/")
}

// ChildPath is the path of a name in a directory. Like the two functions below, it takes clean, absolute paths.
func ChildPath(dir, name string) string {
	if dir == "/" {
		return "/" + name
	}
	return dir + "/" + name
}

// PathBelow reports whether p lies below dir. A path is not below itself.
func PathBelow(p, dir string) bool { return p != dir && PathWithin(p, dir) }

// PathWithin reports whether p is dir or lies below it.
func PathWithin(p, dir string) bool {
	rest, ok := strings.CutPrefix(p, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
}

// Resolution is what is known of a path.
type Resolution struct {
	Path  string // in its one spelling
	Inode *Inode // nil: nothing is known of it
	// Deepest is the inode itself or its nearest ancestor that is known. When it
	// is a file or a link, the path leads through it to nowhere.
	Deepest     Inode
	DeepestPath string
	// Mount is the deepest mount that the path is in; zero if "/" is not mounted.
	Mount Mount
	// UFSPath is the mount's UFS, a slash and Rel, in plain bytes: escaping is the
	// UFS's business. It is "" without a mount.
	UFSPath string
	// Rel is the path within the mount, without leading slash; "" is its root. Of what was moved it is the old one until the UFS has
	// followed.
	Rel string
	// Pending says that the UFS has yet to follow a change of the path, so what it has there says nothing about the path itself.
	Pending bool
	// Unstored says that the UFS has nothing yet that belongs at or below the path.
	Unstored bool
	// ListedAt is the SyncTime of the directory that the inode is in, if all of that is loaded. Otherwise it is 0.
	ListedAt int64
}

// Resolve looks a path up, whether it exists or not. It fails for what cannot be
// a path: EINVAL if it is relative, has "..", or a NUL byte; ENAMETOOLONG if it
// or one of its names is too long.
func (s *Store) Resolve(path string) (Resolution, error) {
	clean, err := CleanPath("resolve", path)
	if err != nil {
		return Resolution{}, err
	}
	var r Resolution
	err = s.read(func(t *tree) error {
		r = t.resolve(clean)
		return nil
	})
	if err != nil {
		return Resolution{}, err
	}
	return r, nil
}

// resolve looks a clean path up.
func (t *namespace) resolve(clean string) Resolution {
	f := t.walk(clean)
	r := Resolution{Path: clean, Deepest: *f.deepest, DeepestPath: f.deepestPath, Mount: t.s.mounts.nearest(clean)}
	if f.inode != nil {
		own := *f.inode // the cache's inodes are not given away
		r.Inode = &own
	}
	if f.parent != nil && f.parent.ChildrenLoaded {
		r.ListedAt = f.parent.SyncTime
	}
	if r.Mount.ID != 0 {
		at := t.log().of(r.Mount.ID).locate(r.Mount.place(relative(clean, r.Mount.Path)))
		r.Unstored = at.unstored || r.Mount.Vacated(clean)
		r.Rel, r.Pending = at.name, at.pending || r.Unstored
		if f.inode != nil && !f.inode.Completed && len(r.Mount.Intents) == 0 {
			r.Rel = relative(clean, r.Mount.Path) // it gets its name after all that is pending
		}
		r.UFSPath = r.Mount.ufsPath(r.Rel)
	}
	return r
}

// Absent is the error of an operation on a path of which nothing is known: ENOENT, or
// ENOTDIR if it leads through a symbolic link.
func (r Resolution) Absent(op string) error {
	return errAbsent(op, r.Path, r.DeepestPath, &r.Deepest)
}

// found is where a walk along a path ended.
type found struct {
	path        string // clean
	inode       *Inode // nil if it does not exist
	parent      *Inode // of inode
	deepest     *Inode
	deepestPath string
}

// walk follows a clean path from the root as far as it goes.
func (t *namespace) walk(clean string) found {
	f := found{path: clean, deepest: t.root(), deepestPath: "/"}
	if clean == "/" {
		f.inode = f.deepest
		return f
	}
	at := 1
	for {
		end := len(clean)
		if slash := strings.IndexByte(clean[at:], '/'); slash >= 0 {
			end = at + slash
		}
		n := t.child(f.deepest.ID, clean[at:end]) // a file has none
		if n == nil {
			return f
		}
		parent := f.deepest
		f.deepest, f.deepestPath = n, clean[:end]
		if end == len(clean) {
			f.inode, f.parent = n, parent
			return f
		}
		at = end + 1
	}
}

// existing is the walk of a command to what must exist.
func (t *namespace) existing(op, path string) (found, error) {
	clean, err := CleanPath(op, path)
	if err != nil {
		return found{}, err
	}
	f := t.walk(clean)
	if f.inode == nil {
		if _, _, is := t.findShared(f.deepest.ID, relative(clean, f.deepestPath)); is {
			return found{}, errReadOnly(op, clean, t.s.mounts.nearest(clean))
		}
		return found{}, errAbsent(op, clean, f.deepestPath, f.deepest)
	}
	return f, nil
}

// writable refuses paths under a read-only mount.
func (t *tree) writable(op, path string) error {
	if m := t.s.mounts.nearest(path); m.ReadOnly && !t.settling {
		return errReadOnly(op, path, m)
	}
	return nil
}

// Missing are the path and those above it that are not known: what a recursive creation makes.
func (r Resolution) Missing() (paths []string) {
	for p := r.Path; p != r.DeepestPath; p = path.Dir(p) {
		paths = append(paths, p)
	}
	return paths
}

// Chain is the inodes along a path, from the root to the path itself or as far as it is known, of one state. whole says
// whether the last is the path's own. It fails for what cannot be a path, as [Store.Resolve] does.
func (s *Store) Chain(path string) (chain []Inode, clean string, whole bool, err error) {
	clean, err = CleanPath("resolve", path)
	if err != nil {
		return nil, "", false, err
	}
	err = s.read(func(t *tree) error {
		chain = append(make([]Inode, 0, 1+strings.Count(clean, "/")), *t.root())
		for name := range strings.FieldsFuncSeq(clean, func(r rune) bool { return r == '/' }) {
			n := t.child(chain[len(chain)-1].ID, name) // a file has none
			if n == nil {
				return nil
			}
			chain = append(chain, *n)
		}
		whole = true
		return nil
	})
	return chain, clean, whole, err
}

// A folder shows a symbolic link as the file or directory that it leads to, so that every client can read through it. The inode of such
// a followed link, and all below it, are second names of what lies elsewhere. No recursive change may reach them.

// FollowedLinkAt returns the path of the deepest followed link at or above a path, and its target. Both are empty if there is none.
// Links above the path's mount do not count.
func (s *Store) FollowedLinkAt(p string) (link, target string) {
	if p, err := CleanPath("resolve", p); err == nil {
		s.peek(func(t *tree) {
			link, target = t.followedLinkAt(t.walk(p).deepest)
		})
	}
	return link, target
}

func (t *namespace) followedLinkAt(n *Inode) (link, target string) {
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
	if t.s.state.format < followedLinkFormat || t.settling || nameless(id) {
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

// eachOwnBelow is [namespace.eachBelow] without followed links and what is behind them.
func (t *namespace) eachOwnBelow(dir *Inode, fn func(*Inode) error) error {
	return t.eachBelowExcept(dir, func(n *Inode) bool { return n.FollowedLink != "" }, fn)
}
