// Package rights compares who may use a file. It reduces an access control list to a mode ([File]), decides the mode of a copy
// ([Copying]), and finds the mode that a mount may show for a file of this host ([HostMode]).
package rights

import (
	"cmp"
	"slices"
	"syscall"
)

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

// Copying decides the modes of the copies in one directory. A copy is at no moment more open than its original.
//
// A copy gets its original's mode less the umask, as by cp, but no more than [File.ModeFor] allows. It gets no ACL and no set-id bits. Its
// group and inherited ACL are known only when it exists. So it is made with [Copying.First], and then gets [Copying.Final]. The two differ
// only if the original gives its group and others different rights.
type Copying struct {
	Umask uint32

	// Exposed says that the directory admits users who could not reach the originals. Copies in it are their owner's alone.
	Exposed bool
}

// First is the mode with which a copy is made.
func (c Copying) First(original File) uint32 { return c.Mode(original, File{}) }

// Mode is the mode of a copy that has the group and the ACL of made. It is never 0, which stands for a default.
func (c Copying) Mode(original, made File) uint32 {
	mode := original.ModeFor(made) & (syscall.S_ISVTX | 0o777) &^ c.Umask
	if c.Exposed {
		mode &^= 0o077
	}
	if original.Dir {
		return mode | 0o700 // its owner has to fill it
	}
	return cmp.Or(mode&0o777, 0o400)
}

// MayWiden reports whether [Copying.Final] can differ from the first mode.
func (c Copying) MayWiden(original File) bool {
	return c.Mode(original, File{Group: original.Group}) != c.First(original)
}

// Final is the mode of a copy that has been made. What a default ACL has taken from the first mode stays away.
func (c Copying) Final(original, made File) uint32 {
	return made.Mode | c.Mode(original, made)&^c.First(original)
}

// Into returns the rule for what is copied from one directory into another, which may have existed before.
func (c Copying) Into(original, target File) Copying {
	const search = 0o011
	c.Exposed = target.Mode&search != 0 && (c.Exposed || target.Mode&search&^original.ModeFor(target) != 0)
	return c
}
