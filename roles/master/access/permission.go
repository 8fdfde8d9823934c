package access

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"

	"google.golang.org/protobuf/proto"
)

// right is what may be done with an inode: the bits of one class of a mode.
type right uint32

const (
	search right = 1 << iota
	write
	read
)

// String is the right as ls shows it.
func (r right) String() string {
	var b strings.Builder
	for i, bit := range []right{read, write, search} {
		if r&bit != 0 {
			b.WriteByte("rwx"[i])
		} else {
			b.WriteByte('-')
		}
	}
	return b.String()
}

// caller is the user that makes a call.
type caller struct {
	id       auth.Identity
	user     string // empty: unknown
	groups   []string
	super    bool     // a superuser: everything is allowed
	neighbor *account // nil unless it is another user of this host
}

// has says whether n gives the caller all of want, by its mode or, where it has one, its access control list. As in POSIX,
// the first class that the caller belongs to decides: owner, group, others. An owner without a right does not get it as one
// of the others.
func (c caller) has(n *metastore.Inode, want right) bool {
	bits := right(n.Mode)
	switch {
	case c.owns(n):
		bits >>= 6
	case len(n.ACL) > 0 && n.Mode&0o070 != 0: // with an empty mask Linux goes by the mode
		return c.hasByACL(n, want)
	case slices.Contains(c.groups, n.Group):
		bits >>= 3
	}
	return bits&want == want
}

func (c caller) owns(n *metastore.Inode) bool { return c.user != "" && c.user == n.Owner }

// action is what a call does with a path. Each needs the permissions that stand beside it.
type action int

const (
	toStat      action = iota // r of a file, since that is enough to read it; nothing of a directory or a link
	toRead                    // r
	toAccess                  // the rights that the requirement names
	toMake                    // w of the parent directory, or of the nearest one above that exists
	toEnsure                  // the same, unless the path is a directory already
	toFill                    // ownership, or w
	toRemove                  // w of the parent directory; if that is sticky, ownership of it or of the path
	toRemoveAll               // the same, and rwx of all directories in the tree that are not empty
	toChange                  // depends on the attributes that are changed
	toOwn                     // ownership
	toWrite                   // w of a file; if there is none, of the parent directory
)

// requirement is what a call needs of one path. It also needs x of all directories above the path.
type requirement struct {
	op        string
	path      string
	action    action
	rights    right // of toAccess
	changes   attributes
	recursive bool // the same of all that is below the path
	reparent  bool // of toRemove: the path moves to another directory, for which a directory needs w
	unchecked bool // of toRemoveAll: what only the under file system has is removed too
}

// attributes are those that a call changes.
type attributes struct {
	owner, group string // empty: unchanged
	mode, others bool   // mode: or the write type of a directory
}

// check returns an error unless the caller has the permissions that r requires. chain is the inodes along the path, from the
// root as far as they exist; whole says that the last one is the path itself.
func check(c caller, r requirement, chain []metastore.Inode, whole bool) error {
	if c.super {
		return nil
	}
	above, last := chain, len(chain)-1
	if whole {
		above = chain[:last]
	}
	at := &route{requirement: r, chain: chain}
	for i := range above {
		if chain[i].Dir && !c.has(&chain[i], search) {
			return at.missing(c, search, i)
		}
	}
	if !whole {
		if (r.action == toMake || r.action == toEnsure || r.action == toWrite) && !c.has(&chain[last], write) {
			return at.missing(c, write, last)
		}
		return nil
	}
	switch r.action {
	case toMake, toEnsure, toRemove, toRemoveAll:
		if last > 0 && !c.has(&chain[last-1], write) {
			return at.missing(c, write, last-1)
		}
	}
	if last > 0 {
		if err := checkSticky(c, r, &chain[last-1], &chain[last], r.path); err != nil {
			return err
		}
	}
	return checkInode(c, r, &chain[last], func(want right) error { return at.missing(c, want, last) })
}

// checkSticky checks the removal of an inode, which has the path at, from its directory.
func checkSticky(c caller, r requirement, dir, inode *metastore.Inode, at string) error {
	if r.action != toRemove && r.action != toRemoveAll || dir.Mode&syscall.S_ISVTX == 0 || c.owns(dir) || c.owns(inode) {
		return nil
	}
	return permissionError(r, syscall.EPERM, "user=%s owns neither path=%s nor its directory, which has the sticky bit", c.user, at)
}

// checkDescent checks that a recursive call may go through the entries of a directory. An owner who changes the permissions needs none.
func checkDescent(c caller, r requirement, dir *metastore.Inode, at string) error {
	grants := c.owns(dir) && (r.action == toOwn || r.action == toChange && r.changes.mode)
	if dir.Children == 0 || grants || c.has(dir, read|search) {
		return nil
	}
	return missingRight(c, r, read|search, at, dir)
}

// checkInode checks the inode itself. missing returns the error for a missing right.
func checkInode(c caller, r requirement, inode *metastore.Inode, missing func(right) error) error {
	if c.super {
		return nil
	}
	var want right
	switch r.action {
	case toStat:
		if !inode.Dir && inode.Symlink == "" {
			want = read
		}
	case toRead:
		want = read
	case toWrite:
		want = write
	case toAccess:
		want = r.rights
	case toFill:
		if !c.owns(inode) {
			want = write
		}
	case toRemove:
		if r.reparent && inode.Dir {
			want = write
		}
	case toRemoveAll:
		if inode.Dir && inode.Children > 0 {
			want = read | write | search
		}
	case toOwn:
		return mustOwn(c, r, inode)
	case toChange:
		return checkAttributes(c, r, inode, missing)
	}
	if !c.has(inode, want) {
		return missing(want)
	}
	return nil
}

// checkAttributes checks a change of attributes. Only superusers change the owner. The owner changes the mode, and the group to
// one that the owner is in. All else needs write permission.
func checkAttributes(c caller, r requirement, inode *metastore.Inode, missing func(right) error) error {
	a := r.changes
	switch {
	case a.owner != "" && a.owner != inode.Owner:
		return permissionError(r, syscall.EPERM, "only superusers give a file to another owner, and user=%s is none, path=%s", c.user, r.path)
	case a.group != "" && a.group != inode.Group && !slices.Contains(c.groups, a.group):
		return permissionError(r, syscall.EPERM, "user=%s is not in the group %s, path=%s", c.user, a.group, r.path)
	case a.owner != "" || a.group != "" || a.mode:
		return mustOwn(c, r, inode)
	case a.others && !c.owns(inode) && !c.has(inode, write):
		return missing(write)
	}
	return nil
}

func mustOwn(c caller, r requirement, inode *metastore.Inode) error {
	if c.owns(inode) {
		return nil
	}
	return permissionError(r, syscall.EPERM, "user=%s is not the owner of path=%s, that is %s", c.user, r.path, inode.Owner)
}

// route is a requirement and the inodes along its path.
type route struct {
	requirement
	chain []metastore.Inode
}

// missing is the error for a right that the caller does not have of the i-th inode of the path.
func (p *route) missing(c caller, want right, i int) error {
	at := "/"
	for _, n := range p.chain[1 : i+1] {
		at = path.Join(at, n.Name)
	}
	return missingRight(c, p.requirement, want, at, &p.chain[i])
}

// missingRight is the error for a missing right, with GooseFS's text.
func missingRight(c caller, r requirement, want right, at string, inode *metastore.Inode) error {
	return permissionError(r, syscall.EACCES, "user=%s, access=%v, path=%s: failed at %s, inode owner=%s, inode group=%s, inode mode=%v%v%v",
		c.user, want, r.path, at, inode.Owner, inode.Group, right(inode.Mode>>6), right(inode.Mode>>3), right(inode.Mode))
}

func permissionError(r requirement, errno syscall.Errno, format string, args ...any) error {
	return &metastore.Error{Text: "Permission denied: " + fmt.Sprintf(format, args...), Err: &fs.PathError{Op: r.op, Path: r.path, Err: errno}}
}

// hasByACL says whether the access control list of n gives a caller that is not its owner all of want, as in POSIX. A named
// user gets the rights of that entry only. For members of groups, one entry must give all of want; if none does, the rights of
// others do not apply. The mask, which is in the group bits of the mode, limits all of these.
func (c caller) hasByACL(n *metastore.Inode, want right) bool {
	mask, member := right(n.Mode>>3), false
	for _, e := range n.ACL { // users come first
		mine := false
		switch e.Kind {
		case metastore.ACLNamedUser:
			if c.user != "" && e.Name == c.user {
				return right(e.Rights)&mask&want == want
			}
		case metastore.ACLOwningGroup:
			mine = slices.Contains(c.groups, n.Group)
		case metastore.ACLNamedGroup:
			mine = slices.Contains(c.groups, e.Name)
		}
		if mine && right(e.Rights)&mask&want == want {
			return true
		}
		member = member || mine
	}
	return !member && right(n.Mode)&want == want
}

// ACL returns the whole access control list of an inode, encoded for clients.
func ACL(n *metastore.Inode) *pb.PAcl {
	list := n.FullACL()
	return &pb.PAcl{
		Owner: &n.Owner, OwningGroup: &n.Group, Entries: entriesOf(list), Mode: proto.Int32(int32(baseMode(list))),
		IsDefault: proto.Bool(false), IsDefaultEmpty: proto.Bool(false),
	}
}

// AddACL adds the access control list that follows from the mode, if info has none.
func AddACL(info *pb.FileInfo) {
	if info.Acl == nil && info.Symlink == nil {
		info.Acl = ACL(&metastore.Inode{Owner: info.GetOwner(), Group: info.GetGroup(), Mode: uint32(info.GetMode())})
	}
}

// DefaultACL returns the list that new files in a directory inherit, encoded for clients.
func DefaultACL(n *metastore.Inode) *pb.PAcl {
	return &pb.PAcl{
		Owner: &n.Owner, OwningGroup: &n.Group, Entries: entriesOf(n.DefaultACL), Mode: proto.Int32(int32(baseMode(n.DefaultACL))),
		IsDefault: proto.Bool(true), IsDefaultEmpty: proto.Bool(false),
	}
}

// baseMode is the rights of owner, owning group and others in a list, before the mask applies.
func baseMode(list []metastore.ACLEntry) (mode uint32) {
	for _, e := range list {
		switch e.Kind {
		case metastore.ACLOwner:
			mode |= e.Rights << 6
		case metastore.ACLOwningGroup:
			mode |= e.Rights << 3
		case metastore.ACLOther:
			mode |= e.Rights
		}
	}
	return mode
}

// UFSMode is the mode of an inode in its under file system, which has no access control lists. There the group gets the rights
// of its own entry, not the mask, which may allow more.
func UFSMode(n *metastore.Inode) fs.FileMode { return fs.FileMode(n.UFSMode()) }

func entriesOf(list []metastore.ACLEntry) (entries []*pb.PAclEntry) {
	for _, e := range list {
		entry := &pb.PAclEntry{Type: pb.PAclEntryType(e.Kind).Enum(), IsDefault: &e.Default}
		if e.Name != "" {
			entry.Subject = &e.Name
		}
		for _, action := range wireActions() {
			if right(e.Rights)&action.right != 0 {
				entry.Actions = append(entry.Actions, action.name)
			}
		}
		entries = append(entries, entry)
	}
	return entries
}

// wireAction is a right and its name on the wire.
type wireAction struct {
	name  pb.PAclAction
	right right
}

func wireActions() []wireAction {
	return []wireAction{{pb.PAclAction_Read, read}, {pb.PAclAction_Write, write}, {pb.PAclAction_Execute, search}}
}

// ParseACL decodes entries from the wire. It refuses unknown types and actions; the metastore checks the rest.
func ParseACL(p string, entries []*pb.PAclEntry) (list []metastore.ACLEntry, err error) {
	for _, entry := range entries {
		e := metastore.ACLEntry{Name: entry.GetSubject(), Default: entry.GetIsDefault()}
		if kind := entry.GetType(); kind < pb.PAclEntryType_Owner || kind > pb.PAclEntryType_Other {
			return nil, InvalidACL(p, "type", kind.String())
		}
		e.Kind = metastore.ACLKind(entry.GetType())
		for _, name := range entry.GetActions() {
			i := slices.IndexFunc(wireActions(), func(a wireAction) bool { return a.name == name })
			if i < 0 {
				return nil, InvalidACL(p, "action", name.String())
			}
			e.Rights |= uint32(wireActions()[i].right)
		}
		list = append(list, e)
	}
	return list, nil
}

// InvalidACL is the error for a request with a value that access control lists do not have.
func InvalidACL(p, what, value string) error {
	return &metastore.Error{Text: "Invalid ACL for " + p + ": there is no " + what + " " + value, Err: &fs.PathError{Op: "setacl", Path: p, Err: syscall.EINVAL}}
}
