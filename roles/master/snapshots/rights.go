package snapshots

import (
	"maps"
	"slices"

	"goosefs/metastore"
)

// rights say who may do what with an entry.
type rights struct {
	Mode       uint32     `json:"mode"`
	Owner      string     `json:"owner"`
	Group      string     `json:"group"`
	ACL        []aclEntry `json:"acl,omitempty"` // whole, if the mode does not say all
	DefaultACL []aclEntry `json:"defaultAcl,omitempty"`
}

type aclEntry struct {
	Kind   string `json:"kind"`
	Name   string `json:"name,omitempty"`
	Rights uint32 `json:"rights"`
}

// aclKinds are the names of the values of [metastore.ACLKind].
func aclKinds() []string { return []string{"owner", "user", "owningGroup", "group", "mask", "other"} }

func rightsOf(n *metastore.Inode) rights {
	named := func(list []metastore.ACLEntry) (all []aclEntry) {
		for _, e := range list {
			all = append(all, aclEntry{aclKinds()[e.Kind], e.Name, e.Rights})
		}
		return all
	}
	r := rights{Mode: n.Mode, Owner: n.Owner, Group: n.Group, DefaultACL: named(n.DefaultACL)}
	if len(n.ACL) > 0 {
		r.ACL = named(n.FullACL())
	}
	return r
}

// acl returns both lists as a command takes them; nil if the mode says all.
func (r rights) acl() (list []metastore.ACLEntry) {
	if len(r.ACL) == 0 && len(r.DefaultACL) > 0 {
		list = (&metastore.Inode{Mode: r.Mode}).FullACL()
	}
	for i, e := range slices.Concat(r.ACL, r.DefaultACL) {
		list = append(list, metastore.ACLEntry{Kind: metastore.ACLKind(slices.Index(aclKinds(), e.Kind)), Name: e.Name, Rights: e.Rights, Default: i >= len(r.ACL)})
	}
	return list
}

// untrustedMode takes the set-id bits off a mode that any writer of the source may have chosen.
func untrustedMode(mode uint32, dir bool) uint32 {
	if dir {
		return mode & 0o3777
	}
	return mode & 0o777
}

// grants are the effective rights that a directory gives, as three bits of a mode.
type grants struct {
	users, groups map[string]uint32
	other         uint32
}

const search = 1

func (r rights) grants() grants {
	mask := r.Mode >> 3 & 7
	g := grants{users: map[string]uint32{}, groups: map[string]uint32{}, other: r.Mode & 7}
	if len(r.ACL) == 0 {
		g.groups[r.Group] = mask
	}
	for _, e := range r.ACL {
		switch e.Kind {
		case "user":
			g.users[e.Name] = e.Rights & mask
		case "owningGroup":
			g.groups[r.Group] |= e.Rights & mask
		case "group":
			g.groups[e.Name] |= e.Rights & mask
		}
	}
	g.users[r.Owner] = r.Mode >> 6 & 7
	return g
}

func (g grants) ofUser(user string, groups []string) uint32 {
	if bits, named := g.users[user]; named {
		return bits
	}
	bits, member := uint32(0), false
	for _, group := range groups {
		if more, named := g.groups[group]; named {
			bits, member = bits|more, true
		}
	}
	if member {
		return bits
	}
	return g.other
}

// ofGroup returns what each member of a group has at least, whatever other groups they are in.
func (g grants) ofGroup(group string) uint32 {
	if bits, named := g.groups[group]; named {
		return bits
	}
	least := g.other
	for _, bits := range g.groups {
		least &= bits
	}
	return least
}

// barsSome reports whether some user may not pass through a directory.
func barsSome(dir metastore.Inode) bool {
	return slices.ContainsFunc(dir.FullACL(), func(e metastore.ACLEntry) bool { return e.Rights&search == 0 })
}

// narrow returns the rights for the root of a snapshot, whose path does not lead through the directories above its tree. They admit
// nobody whom one of those directories bars. Being plain rights, they also hold where a kernel checks them.
// An ACL cannot ask for two groups at once, so where the path does, only the users that it names get in.
func narrow(root rights, above []rights, groupsOf func(user string) []string) rights {
	own := root.grants()
	all := grants{users: maps.Clone(own.users), groups: maps.Clone(own.groups)}
	var gates []grants
	for _, dir := range above {
		g := dir.grants()
		maps.Copy(all.users, g.users)
		maps.Copy(all.groups, g.groups)
		gates = append(gates, g)
	}
	through := func(of func(grants) uint32) uint32 {
		if slices.ContainsFunc(gates, func(g grants) bool { return of(g)&search == 0 }) {
			return 0
		}
		return of(own)
	}
	all.other = through(func(g grants) uint32 { return g.other })
	for group := range all.groups {
		all.groups[group] = through(func(g grants) uint32 { return g.ofGroup(group) })
	}
	for user := range all.users {
		all.users[user] = through(func(g grants) uint32 { return g.ofUser(user, groupsOf(user)) })
	}
	return all.rights(root.Owner, root.Group)
}

// rights expresses grants. The group with the most rights becomes the owning one, because a mount shows no other.
func (g grants) rights(owner, group string) rights {
	groups := slices.Sorted(maps.Keys(g.groups))
	for _, name := range groups {
		if name != "" && g.groups[name] > g.groups[group] {
			group = name
		}
	}
	n, mask := metastore.Inode{Owner: owner, Group: group}, uint32(0)
	add := func(kind metastore.ACLKind, name string, bits uint32) {
		n.ACL, mask = append(n.ACL, metastore.ACLEntry{Kind: kind, Name: name, Rights: bits}), mask|bits
	}
	for _, name := range slices.Sorted(maps.Keys(g.users)) {
		if name != owner && name != "" {
			add(metastore.ACLNamedUser, name, g.users[name])
		}
	}
	add(metastore.ACLOwningGroup, "", g.groups[group])
	for _, name := range groups {
		if name != group && name != "" && g.groups[name]|g.other != 0 {
			add(metastore.ACLNamedGroup, name, g.groups[name])
		}
	}
	if len(n.ACL) == 1 {
		n.ACL = nil
	} else {
		mask |= g.other // with an empty mask, entries that bar somebody would not count
	}
	n.Mode = g.users[owner]<<6 | mask<<3 | g.other
	return rightsOf(&n)
}
