package fuse

import (
	"context"
	"encoding/binary"
	"iter"
	"strconv"

	"goosefs/accounts"
	"goosefs/client"
)

// A file with an access control list has the mask where its mode has the rights of the group (POSIX 1003.1e). The kernel, which
// checks modes only, would give those to every member of the group. So a mount shows what the list gives the group itself: users
// and groups that the list names then have the rights of others. With Options.ACL the kernel is given the lists and obeys them,
// for a request for each file that somebody else than its owner uses.

// modeTree shows other modes than the masters tell.
type modeTree struct {
	Tree
	masks  bool                          // stay, because the kernel has the lists
	source func(client.Info) client.Info // see [Options.ShowSource]
}

func (t modeTree) show(info client.Info) client.Info {
	if !t.masks {
		info.Mode = info.ModeWithoutACL()
	}
	if info.MountPoint && t.source != nil {
		info = t.source(info)
	}
	return info
}

func (t modeTree) Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error) {
	info, err := t.Tree.Stat(ctx, path, o)
	return t.show(info), err
}

func (t modeTree) List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for info, err := range t.Tree.List(ctx, path, o) {
			if !yield(t.show(info), err) {
				return
			}
		}
	}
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
