package fuse

import (
	"context"
	"slices"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// setACL replaces a list of a node. An empty value removes it.
//
// Editors and cp give each new file the list of its original, which mostly repeats the mode. That is a chmod, and can be queued. The masters
// have any other list before the call returns, so a rename that follows cannot show the file without it.
func (s *fileSystem) setACL(cancel <-chan struct{}, header *gofuse.InHeader, attr string, value []byte) gofuse.Status {
	if s.m.changes == nil {
		return gofuse.EROFS
	}
	list, errno := s.m.owners.decodeACL(value, attr == aclDefault)
	if errno != 0 {
		return status(errno)
	}
	ctx, stop := s.m.change(cancel, header)
	defer stop()
	n := node{s.m, header.NodeId}
	defer n.pin()()
	info, err := n.recent(ctx, header.Pid)
	if err != nil {
		return status(n.refuse("setxattr", header.Pid, err))
	}
	// Old kernels leave this check to a mount without the option acl. Those that send no user are newer.
	if owner, _ := s.m.owners.ids(info.Owner, info.Group); header.Uid != owner && header.Uid != 0 && header.Uid != noID {
		return gofuse.EPERM
	}
	defer s.m.notifier.attributes(n.id, syscall.S_IFREG) // the kernel keeps the mode that it has cached
	mode, plain := modeOfList(list)
	if attr == aclAccess && list == nil {
		mode, plain = s.m.modeOf(info)&0o777, true
	}
	switch had := len(listOf(info, attr)) > 0; {
	case list == nil && !had:
		return gofuse.OK
	case list == nil && attr == aclDefault:
		err = n.changeACL(ctx, client.ACLRemoveDefault, nil)
	case list == nil:
		err = n.changeACL(ctx, client.ACLReplace, listOfMode(mode))
	case had || !plain || attr == aclDefault:
		err = n.changeACL(ctx, client.ACLReplace, list)
	}
	if err != nil {
		return status(n.refuse("setxattr", header.Pid, err))
	}
	special := info.Mode &^ 0o777
	if special&syscall.S_ISGID != 0 && list != nil && !s.m.keepsSetgid(info, header.Pid) {
		special &^= syscall.S_ISGID
	}
	if attr == aclDefault || !plain && special == info.Mode&^0o777 {
		return gofuse.OK
	}
	chmod := gofuse.SetAttrIn{SetAttrInCommon: gofuse.SetAttrInCommon{InHeader: *header, Valid: gofuse.FATTR_MODE, Mode: special | mode}}
	return s.SetAttr(cancel, &chmod, &gofuse.AttrOut{})
}

// changeACL has the masters change a list, and voids what was known of the node.
func (n node) changeACL(ctx context.Context, action client.ACLAction, list []client.ACLEntry) error {
	return n.changeByPath(ctx, func(ctx context.Context, at string) error {
		err := n.m.changes.fs.SetACL(ctx, at, action, list, false)
		n.m.names.Invalidate(at) // the next request may come before the push
		n.m.pushes.note(n.id, n.m.trust.tick(), false)
		return err
	})
}

// keepsSetgid reports whether a file keeps its set-group-ID bit when a thread sets its list. As with chmod, that needs root or the file's group.
func (m *view) keepsSetgid(info client.Info, thread uint32) bool {
	c, known := m.callers.Credentials(thread)
	_, group := m.owners.ids(info.Owner, info.Group)
	return !known && info.Dir || c.WritesAll || slices.Contains(c.Groups, group) // a directory's bit runs no program
}

// modeOfList is the permission bits of a file with a list, and reports whether they say all of it.
func modeOfList(list []client.ACLEntry) (mode uint32, plain bool) {
	for _, e := range list { // the mask follows the group
		switch e.Kind {
		case client.ACLOwner:
			mode |= e.Rights << 6
		case client.ACLOwningGroup, client.ACLMask:
			mode = mode&^0o070 | e.Rights<<3
		case client.ACLOther:
			mode |= e.Rights
		}
	}
	return mode, slices.Equal(list, listOfMode(mode))
}

func listOfMode(mode uint32) []client.ACLEntry {
	return []client.ACLEntry{
		{Kind: client.ACLOwner, Rights: mode >> 6 & 7}, {Kind: client.ACLOwningGroup, Rights: mode >> 3 & 7}, {Kind: client.ACLOther, Rights: mode & 7},
	}
}
