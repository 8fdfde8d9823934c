package access

import (
	"io/fs"
	"slices"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"

	"google.golang.org/protobuf/proto"
)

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
