package rights

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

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
