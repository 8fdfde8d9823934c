package core

import (
	"encoding/binary"
	"fmt"
	"path"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/ufs"
)

// ModeOf reads permission bits; 0 if there are none.
func ModeOf(m *pb.PMode) uint32 {
	if m == nil {
		return 0
	}
	bits := func(b pb.Bits) uint32 { return uint32(b-1) & 7 }
	return m.GetSpecialBits()&7<<9 | bits(m.GetOwnerBits())<<6 | bits(m.GetGroupBits())<<3 | bits(m.GetOtherBits())
}

// PermissionsOf is the inverse of modeOf.
func PermissionsOf(mode uint32) *pb.PMode {
	bits := func(shift int) *pb.Bits { return pb.Bits(mode>>shift&7 + 1).Enum() }
	m := &pb.PMode{OwnerBits: bits(6), GroupBits: bits(3), OtherBits: bits(0)}
	if special := mode >> 9 & 7; special != 0 {
		m.SpecialBits = &special
	}
	return m
}

func putInt64(b []byte, v int64) { binary.BigEndian.PutUint64(b, uint64(v)) }

// Persisted says whether a file's bytes can be had from its under file system.
func Persisted(n metastore.Inode) bool { return n.Persistence == metastore.Persisted && n.Completed }

// Nameable refuses to make what other file systems, or the wire, cannot name.
func Nameable(op, p string) error {
	one, err := metastore.CleanPath(op, p)
	if err != nil {
		return err
	}
	if _, err := ufs.CleanName(one); err != nil {
		why := "it has control characters, is not UTF-8, or has .. between backslashes"
		return &metastore.Error{Text: fmt.Sprintf("%q cannot be a path: %s", p, why), Err: metastore.PathError(op, p, syscall.EINVAL)}
	}
	if ufs.IsStaged(path.Base(one)) {
		return &metastore.Error{Text: fmt.Sprintf("%q cannot be a path: such names are reserved for files that are being written", p), Err: metastore.PathError(op, p, syscall.EINVAL)}
	}
	return nil
}

// WithOperation is a header with the caller's operation id.
func WithOperation(h metastore.Header, operation []byte) metastore.Header {
	copy(h.OpID[:], operation)
	return h
}

// ListPage is how many entries of a directory are read from the store at once.
const ListPage = 1000
