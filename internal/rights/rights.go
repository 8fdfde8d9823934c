// Package rights compares who may use a file. rights.go reduces an access control list to a mode, and copy.go decides the mode of a copy.
package rights

import "slices"

// File is who may use a file or a directory.
type File struct {
	Dir   bool
	Mode  uint32 // with an ACL, the group's bits are its mask
	Group string
	ACL   []Entry // nil where the mode says all
}

// Entry is an entry of an access control list.
type Entry struct {
	Kind   Kind
	Name   string
	Rights uint32 // rwx, as three bits of a mode
}

// Kind says whom an entry is about. The numbers are those of the protocol and of the metastore. Other kinds repeat the mode, and are ignored.
type Kind int

// The kinds that say more than the mode.
const (
	NamedUser Kind = iota + 1
	OwningGroup
	NamedGroup
)

// ModeWithoutACL is the widest mode that admits nobody whom the file keeps out. The group and others lose each right that the list denies
// to anybody who may be among them.
func (f File) ModeWithoutACL() uint32 {
	mode, mask := f.Mode, f.Mode>>3&7
	if mask == 0 { // Linux and the masters then go by the mode
		return mode
	}
	for _, e := range f.ACL {
		switch denied := 7 &^ (e.Rights & mask); e.Kind {
		case NamedUser:
			mode &^= denied<<3 | denied
		case OwningGroup:
			mode &^= denied << 3
		case NamedGroup:
			mode &^= denied
		}
	}
	return mode
}

// ModeFor is the widest mode with which another file admits nobody whom f keeps out, but for its owner.
//
// If the other file has another group, anybody may be in its group, or among its others. The same holds if it has another ACL, whose
// entries can get the group's bits. Both classes then get only the rights that both have of f.
func (f File) ModeFor(other File) uint32 {
	sameGroup := f.Group != "" && f.Group == other.Group
	if sameGroup && slices.Equal(f.ACL, other.ACL) {
		return f.Mode
	}
	mode := f.ModeWithoutACL()
	if sameGroup && len(other.ACL) == 0 {
		return mode
	}
	both := mode >> 3 & mode & 7
	return mode&^0o077 | both<<3 | both
}
