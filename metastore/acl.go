package metastore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"goosefs/metastore/metapb"
)

// ACLKind says whom an entry of an access control list is about. The order is that
// of a list.
type ACLKind uint8

// The numbers are those of metapb.ACLKind. Do not reorder.
const (
	ACLOwner ACLKind = iota
	ACLNamedUser
	ACLOwningGroup
	ACLNamedGroup
	ACLMask // the most that named users, and groups, can have
	ACLOther
)

// ACLEntry gives rights to somebody.
type ACLEntry struct {
	Kind    ACLKind
	Name    string // of a named user or group
	Rights  uint32 // rwx, as three bits of a mode
	Default bool   // about what is made in the directory, not about the directory
}

// maxACL is how many entries a list may have, and maxSubject the longest name in one.
const (
	maxACL     = 64
	maxSubject = 255
)

// noACLKind stands for kinds that there are not, which are refused.
const noACLKind = 255

// FullACL is all that the inode's access control list says: what the mode says and
// what n.ACL does, in the order of the kinds, and of names.
func (n *Inode) FullACL() []ACLEntry {
	list := []ACLEntry{{Kind: ACLOwner, Rights: n.Mode >> 6 & 7}}
	if len(n.ACL) == 0 {
		list = append(list, ACLEntry{Kind: ACLOwningGroup, Rights: n.Mode >> 3 & 7})
	} else {
		list = append(append(list, n.ACL...), ACLEntry{Kind: ACLMask, Rights: n.Mode >> 3 & 7})
	}
	return append(list, ACLEntry{Kind: ACLOther, Rights: n.Mode & 7})
}

// setFullACL is the inverse of FullACL: the mode takes what it can hold. As POSIX has
// it, its bits for the group are the mask, if there is one.
func (n *Inode) setFullACL(list []ACLEntry) {
	var bits [ACLOther + 1]uint32
	extended := false
	n.ACL = nil
	for _, e := range list {
		switch e.Kind {
		case ACLNamedUser, ACLNamedGroup, ACLOwningGroup:
			n.ACL = append(n.ACL, e)
		}
		extended = extended || e.Kind == ACLMask
		bits[e.Kind] = e.Rights
	}
	group := bits[ACLMask]
	if !extended {
		n.ACL, group = nil, bits[ACLOwningGroup]
	}
	n.Mode = n.Mode&^0o777 | bits[ACLOwner]<<6 | group<<3 | bits[ACLOther]
}

// inherit gives a new inode what its directory says about what is made in it. The
// mode that it was made with is the most that owner, group and others get.
func (n *Inode) inherit(dir *Inode) {
	if len(dir.DefaultACL) == 0 {
		return
	}
	if n.Dir {
		n.DefaultACL = dir.DefaultACL
	}
	list := slices.Clone(dir.DefaultACL)
	group := ACLOwningGroup
	if hasKind(list, ACLMask) {
		group = ACLMask
	}
	for i := range list {
		e := &list[i]
		e.Default = false
		switch e.Kind {
		case ACLOwner:
			e.Rights &= n.Mode >> 6
		case group:
			e.Rights &= n.Mode >> 3
		case ACLOther:
			e.Rights &= n.Mode
		}
	}
	n.setFullACL(list)
}

// keepACL gives the next version of a file the list of the one before. changed says that
// the under file system gave it a mode, which knows of owner, group and others, and
// nothing of those who are named: the mask stays.
func (n *Inode) keepACL(old *Inode, changed bool) {
	if n.ACL = old.ACL; len(n.ACL) == 0 || !changed {
		return
	}
	list := old.FullACL()
	for i := range list {
		e := &list[i]
		switch e.Kind {
		case ACLOwner:
			e.Rights = n.Mode >> 6 & 7
		case ACLOwningGroup:
			e.Rights = n.Mode >> 3 & 7
		case ACLOther:
			e.Rights = n.Mode & 7
		}
	}
	n.setFullACL(list)
}

// sameSubject says that two entries are about the same, and so cannot both be in a list.
func sameSubject(a, b ACLEntry) bool {
	return a.Kind == b.Kind && a.Name == b.Name && a.Default == b.Default
}

func hasKind(list []ACLEntry, kind ACLKind) bool {
	return slices.ContainsFunc(list, func(e ACLEntry) bool { return e.Kind == kind })
}

func sortACL(list []ACLEntry) {
	slices.SortFunc(list, func(a, b ACLEntry) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name)) })
}

// withEntry is the list with an entry, in the place of the one about the same.
func withEntry(list []ACLEntry, e ACLEntry) []ACLEntry {
	for i := range list {
		if sameSubject(list[i], e) {
			list[i] = e
			return list
		}
	}
	return append(list, e)
}

// settle brings a list into order and, unless somebody gave a mask, makes it what all
// whom it is about have together; with nobody named there is none.
func settle(list []ACLEntry, given bool) []ACLEntry {
	if !given {
		list = slices.DeleteFunc(list, func(e ACLEntry) bool { return e.Kind == ACLMask })
		if mask := (ACLEntry{Kind: ACLMask}); hasKind(list, ACLNamedUser) || hasKind(list, ACLNamedGroup) {
			for _, e := range list {
				switch e.Kind {
				case ACLNamedUser, ACLOwningGroup, ACLNamedGroup:
					mask.Rights |= e.Rights
				}
				mask.Default = e.Default
			}
			list = append(list, mask)
		}
	}
	sortACL(list)
	return list
}

// checkACLEntry is what is wrong with an entry by itself; "" if nothing is.
func checkACLEntry(e ACLEntry) (what string) {
	named := e.Kind == ACLNamedUser || e.Kind == ACLNamedGroup
	switch {
	case e.Kind > ACLOther:
		return "has an unknown type"
	case e.Rights > 7:
		return "has invalid permissions"
	case named && e.Name == "":
		return "names no user or group"
	case !named && e.Name != "":
		return "cannot name " + e.Name
	case len(e.Name) > maxSubject:
		return "has a name that is longer than 255 bytes"
	case strings.ContainsFunc(e.Name, func(r rune) bool { return r < ' ' || r == ':' || r == ',' || r == 0x7f }):
		return "has a name with a colon, a comma or a control character"
	}
	return ""
}

func errACL(op, path, format string, args ...any) error {
	return errorf(op, path, syscall.EINVAL, "Invalid ACL for %s: %s", path, fmt.Sprintf(format, args...))
}

func aclRecords(list []ACLEntry) (records []*metapb.ACLEntry) {
	for _, e := range list {
		records = append(records, &metapb.ACLEntry{Kind: metapb.ACLKind(e.Kind), Name: e.Name, Rights: e.Rights, Default: e.Default})
	}
	return records
}

func aclOf(records []*metapb.ACLEntry) (list []ACLEntry) {
	for _, r := range records {
		kind := ACLKind(min(uint32(r.Kind), noACLKind))
		list = append(list, ACLEntry{Kind: kind, Name: r.Name, Rights: r.Rights, Default: r.Default})
	}
	return list
}

// ACLAction is what is done to an access control list.
type ACLAction uint8

// The numbers are those of metapb.ACLAction. Do not reorder.
const (
	ACLReplace       ACLAction = iota // the entries are the list
	ACLModify                         // the entries come, or take the places of those about the same
	ACLRemove                         // the entries go, whatever their rights
	ACLRemoveAll                      // all go that a mode cannot say, and the default list
	ACLRemoveDefault                  // the default list goes
)

// SetACL changes the access control list of a path, and its default list, which what is
// made in a directory inherits. A list is changed only if an entry is about it. Its
// Result has the Inode.
//
// The rules are those of POSIX (1003.1e draft 17) and setfacl: a list has an owner, an
// owning group and others; the mask is what all named ones and the group have together,
// unless the entries give one; a default list begins with what the access list says of
// owner, group and others.
type SetACL struct {
	Header
	Path      string
	IfID      int64 // if not 0: ESTALE unless the path has this id
	Action    ACLAction
	Entries   []ACLEntry
	Recursive bool // all below a directory too, also through mount points; default entries are for directories, links have no list
}

// Encode is the command as the log holds it.
func (c SetACL) Encode() []byte { return encode(c) }

func (c SetACL) name() string { return "setacl" }

func (c SetACL) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	if err := c.allowed(t, f); err != nil {
		return nil, err
	}
	n, err := c.changed(f.inode, f.path)
	if err == nil && c.Recursive { // all must have room for it, before any gets it
		err = t.eachOwnBelow(f.inode, func(below *Inode) error {
			_, err := c.changed(below, f.path)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	t.update(t.stamp(n))
	t.mirror(n, nil)
	if c.Recursive {
		ifRoom := func(old *Inode) *Inode {
			changed, _ := c.changed(old, f.path)
			return cmp.Or(changed, old)
		}
		t.vanished().change(n, ifRoom)
		err = t.eachOwnBelow(n, func(below *Inode) error {
			t.vanished().change(below, ifRoom)
			changed, err := c.changed(below, f.path)
			if err == nil {
				t.update(t.stamp(changed))
			}
			if err == nil && changed.Linked {
				t.mirror(changed, nil)
			}
			return err
		})
	}
	return &Result{Inode: *n, Path: f.path}, err
}

func (c SetACL) allowed(t *tree, f found) error {
	switch {
	case c.IfID != 0 && c.IfID != f.inode.ID:
		return errStale(c.name(), f.path, f.inode.ID, c.IfID)
	case f.inode.Symlink != "":
		return errACL(c.name(), f.path, "symbolic links have no ACL")
	}
	if err := c.check(f.path); err != nil {
		return err
	}
	isDefault := slices.ContainsFunc(c.Entries, func(e ACLEntry) bool { return e.Default })
	if !f.inode.Dir && (isDefault || c.Action == ACLRemoveDefault) {
		return errACL(c.name(), f.path, "only directories have default entries, and this is a file")
	}
	if c.Recursive {
		for _, m := range t.s.mounts.below(f.path) {
			if err := t.writable(c.name(), m.Path); err != nil {
				return err
			}
		}
	}
	return t.writable(c.name(), f.path)
}

// check is what is wrong with the command, wherever it is applied.
func (c SetACL) check(path string) error {
	switch whole := c.Action == ACLRemoveAll || c.Action == ACLRemoveDefault; {
	case c.Action > ACLRemoveDefault:
		return errACL(c.name(), path, "unknown action %d", c.Action)
	case whole && len(c.Entries) > 0:
		return errACL(c.name(), path, "entries must be empty to remove all, not %d", len(c.Entries))
	case !whole && len(c.Entries) == 0:
		return errACL(c.name(), path, "no entries are given")
	}
	for i, e := range c.Entries {
		if what := checkACLEntry(e); what != "" {
			return errACL(c.name(), path, "entry %d %s", i+1, what)
		}
		if slices.ContainsFunc(c.Entries[:i], func(other ACLEntry) bool { return sameSubject(e, other) }) {
			return errACL(c.name(), path, "entry %d duplicates an earlier one", i+1)
		}
		base := e.Kind == ACLOwner || e.Kind == ACLOwningGroup || e.Kind == ACLOther
		if c.Action == ACLRemove && base {
			return errACL(c.name(), path, "entry %d belongs to the owner, the group or others and cannot be removed", i+1)
		}
	}
	access := c.about(false)
	if c.Action == ACLReplace && len(access) > 0 && !(hasKind(access, ACLOwner) && hasKind(access, ACLOwningGroup) && hasKind(access, ACLOther)) {
		return errACL(c.name(), path, "the entries of owner, group and others are required: user::, group:: and other::")
	}
	return nil
}

// about are the entries about what is made in a directory, or about the path itself.
func (c SetACL) about(isDefault bool) (list []ACLEntry) {
	for _, e := range c.Entries {
		if e.Default == isDefault {
			list = append(list, e)
		}
	}
	return list
}

// changed is a copy of the inode with its lists changed. path is of the command.
func (c SetACL) changed(old *Inode, path string) (*Inode, error) {
	n := *old
	if n.Symlink != "" {
		return &n, nil
	}
	switch c.Action {
	case ACLRemoveAll:
		n.setFullACL(slices.DeleteFunc(n.FullACL(), func(e ACLEntry) bool {
			return e.Kind == ACLNamedUser || e.Kind == ACLNamedGroup || e.Kind == ACLMask
		}))
		n.DefaultACL = nil
		return &n, nil
	case ACLRemoveDefault:
		n.DefaultACL = nil
		return &n, nil
	}
	if entries := c.about(false); len(entries) > 0 {
		n.setFullACL(c.merged(n.FullACL(), entries))
	}
	if entries := c.about(true); len(entries) > 0 && n.Dir {
		n.DefaultACL = c.mergedDefault(&n, entries)
	}
	for _, list := range [][]ACLEntry{n.FullACL(), n.DefaultACL} {
		if len(list) > maxACL {
			return nil, errorf(c.name(), path, syscall.ENOSPC, "Invalid ACL for %s: a list of %d entries is longer than %d", path, len(list), maxACL)
		}
	}
	return &n, nil
}

// merged is a list with entries about the same done to it.
func (c SetACL) merged(list, entries []ACLEntry) []ACLEntry {
	switch c.Action {
	case ACLReplace:
		list = slices.Clone(entries)
	case ACLRemove:
		list = slices.DeleteFunc(slices.Clone(list), func(e ACLEntry) bool {
			return slices.ContainsFunc(entries, func(gone ACLEntry) bool { return sameSubject(e, gone) })
		})
		return settle(list, false)
	case ACLModify:
		list = slices.Clone(list)
		for _, e := range entries {
			list = withEntry(list, e)
		}
	}
	return settle(list, hasKind(entries, ACLMask))
}

// mergedDefault is merged for the default list. A new one begins as the access list has it.
func (c SetACL) mergedDefault(n *Inode, entries []ACLEntry) []ACLEntry {
	list := n.DefaultACL
	if c.Action == ACLRemove && len(list) == 0 {
		return nil
	}
	if c.Action == ACLReplace {
		list = entries
	}
	for _, e := range n.FullACL() {
		switch e.Kind {
		case ACLOwner, ACLOwningGroup, ACLOther:
			e.Default = true
			if !hasKind(list, e.Kind) {
				list = append(slices.Clone(list), e)
			}
		}
	}
	if c.Action == ACLReplace {
		return settle(slices.Clone(list), hasKind(entries, ACLMask))
	}
	return c.merged(list, entries)
}
