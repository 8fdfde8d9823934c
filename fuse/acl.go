package fuse

import (
	"encoding/binary"
	"strconv"

	"goosefs/accounts"
	"goosefs/client"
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

// encodeACL writes a list as linux/posix_acl_xattr.h has it. Names that this host does not know give nobody anything.
func encodeACL(list []client.ACLEntry) string {
	const version, nobody = 2, ^uint32(0)
	tags := map[client.ACLKind]uint16{
		client.ACLOwner: 0x01, client.ACLNamedUser: 0x02, client.ACLOwningGroup: 0x04, client.ACLNamedGroup: 0x08, client.ACLMask: 0x10, client.ACLOther: 0x20,
	}
	b := binary.LittleEndian.AppendUint32(nil, version)
	for _, e := range list {
		id, known := nobody, true
		switch e.Kind {
		case client.ACLNamedUser:
			id, known = number32(accounts.UserID(e.Name))
		case client.ACLNamedGroup:
			id, known = number32(accounts.GroupID(e.Name))
		}
		if !known {
			continue
		}
		b = binary.LittleEndian.AppendUint16(b, tags[e.Kind])
		b = binary.LittleEndian.AppendUint16(b, uint16(e.Rights))
		b = binary.LittleEndian.AppendUint32(b, id)
	}
	return string(b)
}

func number32(text string, err error) (uint32, bool) {
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 32)
	return uint32(n), err == nil
}
