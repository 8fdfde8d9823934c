// Package rights compares who may use a file. It reduces an access control list to a mode ([File]), decides the mode of a copy
// ([Copying]), and finds the mode that a mount may show for a file of this host ([HostMode]).
package rights

import (
	"cmp"
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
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

// The files of this host get modes that let in nobody whom the host keeps out. A mount runs as root, and the kernel checks
// its users by mode alone. On the host, access control lists and the directories on the way to a file count too.

// HostMode is the permissions of the file at a path, and the sticky and set-group-ID bits of a directory.
// It is never 0, which sources use for an unknown mode.
func HostMode(path string, info fs.FileInfo) fs.FileMode {
	mode := info.Mode().Perm()
	if mode&0o070 != 0 { // else Linux does not look at the list
		mode = withList(mode, HostList(path))
	}
	if mode == 0 {
		mode = 0o400 // the owner could take that
	}
	if info.IsDir() {
		mode |= info.Mode() & (fs.ModeSticky | fs.ModeSetgid)
	}
	return mode
}

// ACLXattr is the extended attribute that has the access control list of a file.
const ACLXattr = "system.posix_acl_access"

// HostList is an access control list as linux/posix_acl_xattr.h has it, or nil.
func HostList(path string) []byte {
	list, _ := xattr(path, ACLXattr)
	return list
}

func xattr(path, name string) ([]byte, error) {
	n, err := unix.Getxattr(path, name, nil)
	if err != nil {
		return nil, err
	}
	value := make([]byte, n+256) // it may have grown
	if n, err = unix.Getxattr(path, name, value); err != nil {
		return nil, err
	}
	return value[:n], nil
}

// HostAllowed is the permissions that the default access control list of a directory leaves to new files: all, if it has none.
func HostAllowed(dir string) (fs.FileMode, error) {
	list, err := xattr(dir, "system.posix_acl_default")
	if err == unix.ENODATA || err == unix.EOPNOTSUPP || err == unix.ENOSYS || err == nil && len(list) <= 4 {
		return fs.ModePerm, nil
	} else if err != nil {
		return 0, err
	}
	var owner, group, others fs.FileMode
	for b := list[4:]; len(b) >= 8; b = b[8:] {
		switch rights := fs.FileMode(binary.LittleEndian.Uint16(b[2:])); binary.LittleEndian.Uint16(b) {
		case 0x01:
			owner = rights
		case 0x04, 0x10: // the mask comes later, and counts in place of the group
			group = rights
		case 0x20:
			others = rights
		}
	}
	return owner<<6 | group<<3 | others, nil
}

// withList takes from the group and from others what the list denies to anybody who may be among them.
func withList(mode fs.FileMode, list []byte) fs.FileMode {
	return fs.FileMode(File{Mode: uint32(mode), ACL: parse(list)}.ModeWithoutACL())
}

// HostACL is the access control list of the file at a path, with numbers for names. It is nil if the mode says all.
func HostACL(path string) []Entry { return parse(HostList(path)) }

func parse(list []byte) (entries []Entry) {
	for b := list[min(4, len(list)):]; len(b) >= 8; b = b[8:] {
		e := Entry{Name: strconv.FormatUint(uint64(binary.LittleEndian.Uint32(b[4:])), 10), Rights: uint32(binary.LittleEndian.Uint16(b[2:]))}
		switch binary.LittleEndian.Uint16(b) {
		case 0x02:
			e.Kind = NamedUser
		case 0x04:
			e.Kind = OwningGroup
		case 0x08:
			e.Kind = NamedGroup
		default:
			continue
		}
		entries = append(entries, e)
	}
	return entries
}

// HostBehind is [HostMode] for a file that is reached through the directories above it, as far as passed says that these are not checked already.
// owner says whether its owner gets through them. The path is absolute, and has no links.
func HostBehind(path string, info fs.FileInfo, passed func(dir string) bool) (mode fs.FileMode, owner bool) {
	mode, owner = HostMode(path, info), true
	file := info.Sys().(*syscall.Stat_t)
	for dir := filepath.Dir(path); dir != path && !passed(dir); path, dir = dir, filepath.Dir(dir) {
		found, err := os.Stat(dir)
		if err != nil {
			return mode&^0o077 | 0o400, false
		}
		open, of := HostMode(dir, found), found.Sys().(*syscall.Stat_t)
		if open&0o011 == 0o011 {
			continue
		}
		group := of.Gid == file.Gid && open&0o010 != 0
		if mode &^= 0o007; !group {
			mode &^= 0o070
		}
		owner = owner && (group || of.Uid == file.Uid)
	}
	if mode == 0 {
		mode = 0o400
	}
	return mode, owner
}
