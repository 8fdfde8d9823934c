package fuse

import (
	"context"
	"encoding/binary"
	"math/bits"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// A file with an access control list has the mask where its mode has the rights of the group (POSIX 1003.1e). The kernel, which
// checks modes only, would give those to every member of the group. So a mount shows what the list gives the group itself: users
// and groups that the list names then have the rights of others at most, see denials.go. With Options.ACL the kernel is given the lists
// and obeys them, for a request for each file that somebody else than its owner uses.

// modeOf is the mode that the kernel is told.
func (m *Mounted) modeOf(info client.Info) uint32 {
	mode := info.Mode
	for _, e := range info.ACL {
		if e.Kind == client.ACLOwningGroup && !m.opts.ACL {
			mode &^= 0o070 &^ (e.Rights << 3)
		}
	}
	return mode
}

const (
	aclAccess  = "system.posix_acl_access"
	aclDefault = "system.posix_acl_default"
)

func isACL(attr string) bool { return attr == aclAccess || attr == aclDefault }

// listOf is the list that an attribute names.
func listOf(info client.Info, attr string) []client.ACLEntry {
	if attr == aclDefault {
		return info.DefaultACL
	}
	return info.ACL
}

// recent is what a node is, for a question about its lists. Programs ask that of each file that they copy or list, right after the kernel has
// looked it up. So that answer serves even where the mount caches nothing.
func (n node) recent(ctx context.Context, thread uint32) (client.Info, error) {
	if last := n.last(); last != nil && last.Asked >= n.forgotten() && time.Since(last.Learned) < unconfirmed {
		return last.Info, nil
	}
	info, _, err := n.attributes(ctx, false, thread)
	return info, err
}

// The format of a list in an attribute is that of linux/posix_acl_xattr.h: a version, and for each entry a tag, rights and an id.
const (
	aclVersion               = 2
	aclHeadSize, aclItemSize = 4, 8
	noID                     = ^uint32(0)
)

// aclKinds has each kind at the position of its tag's bit.
func aclKinds() []client.ACLKind {
	return []client.ACLKind{client.ACLOwner, client.ACLNamedUser, client.ACLOwningGroup, client.ACLNamedGroup, client.ACLMask, client.ACLOther}
}

func (o *owners) encodeACL(list []client.ACLEntry) string {
	b := binary.LittleEndian.AppendUint32(nil, aclVersion)
	for _, e := range list {
		id := noID
		if e.Kind == client.ACLNamedUser || e.Kind == client.ACLNamedGroup {
			id = o.subject(e.Name, e.Kind == client.ACLNamedGroup)
		}
		b = binary.LittleEndian.AppendUint16(b, 1<<slices.Index(aclKinds(), e.Kind))
		b = binary.LittleEndian.AppendUint16(b, uint16(e.Rights))
		b = binary.LittleEndian.AppendUint32(b, id)
	}
	return string(b)
}

// decodeACL returns nil for a value without entries. The masters check whether the entries make a list.
func (o *owners) decodeACL(value []byte, isDefault bool) (list []client.ACLEntry, errno syscall.Errno) {
	if len(value) == 0 {
		return nil, 0
	}
	if len(value)%aclItemSize != aclHeadSize || binary.LittleEndian.Uint32(value) != aclVersion {
		return nil, syscall.EINVAL
	}
	for item := range slices.Chunk(value[aclHeadSize:], aclItemSize) {
		tag, rights, id := binary.LittleEndian.Uint16(item), binary.LittleEndian.Uint16(item[2:]), binary.LittleEndian.Uint32(item[4:])
		if bits.OnesCount16(tag) != 1 || bits.TrailingZeros16(tag) >= len(aclKinds()) || rights > 7 {
			return nil, syscall.EINVAL
		}
		e := client.ACLEntry{Kind: aclKinds()[bits.TrailingZeros16(tag)], Rights: uint32(rights), Default: isDefault}
		switch e.Kind {
		case client.ACLNamedUser:
			e.Name, _ = o.names(id, 0)
		case client.ACLNamedGroup:
			_, e.Name = o.names(0, id)
		}
		list = append(list, e)
	}
	return list, 0
}
