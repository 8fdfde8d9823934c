package master

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
	"goosefs/wire/pb"
)

// modeOf reads permission bits; 0 if there are none.
func modeOf(m *pb.PMode) uint32 {
	if m == nil {
		return 0
	}
	bits := func(b pb.Bits) uint32 { return uint32(b-1) & 7 }
	return m.GetSpecialBits()&7<<9 | bits(m.GetOwnerBits())<<6 | bits(m.GetGroupBits())<<3 | bits(m.GetOtherBits())
}

// permissionsOf is the inverse of modeOf.
func permissionsOf(mode uint32) *pb.PMode {
	bits := func(shift int) *pb.Bits { return pb.Bits(mode>>shift&7 + 1).Enum() }
	m := &pb.PMode{OwnerBits: bits(6), GroupBits: bits(3), OtherBits: bits(0)}
	if special := mode >> 9 & 7; special != 0 {
		m.SpecialBits = &special
	}
	return m
}

func putInt64(b []byte, v int64) { binary.BigEndian.PutUint64(b, uint64(v)) }

// persisted says whether a file's bytes can be had from its under file system.
func persisted(n metastore.Inode) bool { return n.Persistence == metastore.Persisted && n.Completed }

// pathErr is an error about a path, without more words than its errno has.
func pathErr(op, path string, errno syscall.Errno) *fs.PathError {
	return &fs.PathError{Op: op, Path: path, Err: errno}
}

// errnoOf is the errno that err stands for, or 0.
func errnoOf(err error) syscall.Errno {
	var errno syscall.Errno
	errors.As(err, &errno)
	return errno
}

// isGone reports whether an error says that there is no such path.
func isGone(err error) bool {
	errno := errnoOf(err)
	return errno == syscall.ENOENT || errno == syscall.ENOTDIR
}

// readOnlyKind says whether no under file system of the kind can be written.
func readOnlyKind(kind string) bool {
	return kind == scheme.KindWeb || kind == scheme.KindHub || kind == scheme.KindSnapshot
}

// nameable refuses to make what other file systems, or the wire, cannot name.
func nameable(op, p string) error {
	one, err := metastore.CleanPath(op, p)
	if err != nil {
		return err
	}
	if _, err := ufs.CleanName(one); err != nil {
		why := "it has control characters, is not UTF-8, or has .. between backslashes"
		return &metastore.Error{Text: fmt.Sprintf("%q cannot be a path: %s", p, why), Err: pathErr(op, p, syscall.EINVAL)}
	}
	if ufs.IsStaged(path.Base(one)) {
		return &metastore.Error{Text: fmt.Sprintf("%q cannot be a path: such names are reserved for files that are being written", p), Err: pathErr(op, p, syscall.EINVAL)}
	}
	return nil
}

// clean is p in the spelling of the namespace, which refuses what this cannot clean.
func clean(p string) string { return path.Clean(p) }

// within says whether p lies below dir.
func within(p, dir string) bool {
	if dir == "/" {
		return len(p) > 1
	}
	return len(p) > len(dir) && p[:len(dir)] == dir && p[len(dir)] == '/'
}

func refusal(op, p string, errno syscall.Errno, format string, args ...any) error {
	return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: pathErr(op, p, errno)}
}

// withOperation is a header with the caller's operation id.
func withOperation(h metastore.Header, operation []byte) metastore.Header {
	copy(h.OpID[:], operation)
	return h
}

// listPage is how many entries of a directory are read from the store at once.
const listPage = 1000
