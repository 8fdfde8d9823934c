package fuse

import (
	"context"
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"
	"syscall"
	"time"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// A file with an access control list has the mask where its mode has the rights of the group (POSIX 1003.1e). The kernel, which
// checks modes only, would give those to every member of the group. So a mount shows what the list gives the group itself: users
// and groups that the list names then have the rights of others at most, see [view.denies]. With Options.ACL the kernel is given the lists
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

// An access control list may deny a named user or group a right that the mode gives to others. The kernel checks only the mode, so the mount
// refuses such a caller itself. Nodes without such an entry cost no request. The kernel's own check, [Options.ACL], costs one for each file.
//
// The kernel may not cache the attributes of a node with such an entry. So each of its checks of that node begins with a GETATTR by the
// caller, whatever names it has cached, and fails if that does. GETATTR does not say which right is wanted. So it enforces only the one
// that has no request of its own: to search a directory, and with no_open to read a file. A caller without that right cannot stat the node
// either. All other rights are checked in their requests, by [router.admitting].

// deniable is the rights, as three bits of a mode, that the mount has to check of a file.
func (m *Mounted) deniable(info client.Info) uint32 {
	if len(info.ACL) == 0 || m.opts.ACL || !m.opts.AllowOther { // the masters check the mount's own user
		return 0
	}
	lost := m.modeOf(info) &^ info.Rights().ModeWithoutACL()
	return (lost>>3 | lost) & 7
}

// withoutRequest is the rights that the kernel uses without telling the mount.
func (m *Mounted) withoutRequest(info client.Info) uint32 {
	switch {
	case info.Dir:
		return unix.X_OK
	case m.withoutOpen():
		return unix.R_OK
	}
	return 0
}

// denies reports whether the list of a file denies a thread some of the wanted rights. A caller that is unknown may be anybody.
func (m *view) denies(info client.Info, thread, want uint32) bool {
	if m.deniable(info)&want == 0 {
		return false
	}
	c, known := m.callers.Credentials(thread)
	uid, gid := m.owners.ids(info.Owner, info.Group)
	switch {
	case !known:
		return true
	case c.UID == uid, c.WritesAll, c.ReadsAll && want&unix.W_OK == 0:
		return false
	}
	return !listAllows(info, want, func(e client.ACLEntry) bool { return m.owners.isAbout(e, gid, c) })
}

// listAllows applies the entries that are about a caller, as POSIX does. If there is none, the mode decides, which the kernel has checked.
func listAllows(info client.Info, want uint32, isAbout func(client.ACLEntry) bool) bool {
	mask, named := info.Mode>>3, false
	for _, e := range info.ACL { // users come first
		if !isAbout(e) {
			continue
		}
		if allows := e.Rights&mask&want == want; allows || e.Kind == client.ACLNamedUser {
			return allows
		}
		named = true
	}
	return !named
}

// isAbout reports whether an entry names a caller or one of its groups. gid is the file's group.
func (o *owners) isAbout(e client.ACLEntry, gid uint32, c callerCredentials) bool {
	is := func(name string, id uint32) bool {
		return e.Name == name || e.Name == strconv.FormatUint(uint64(id), 10)
	}
	switch e.Kind {
	case client.ACLOwningGroup:
		return slices.Contains(c.Groups, gid)
	case client.ACLNamedUser:
		user, _ := o.names(c.UID, c.Groups[0])
		return is(user, c.UID)
	case client.ACLNamedGroup:
		return slices.ContainsFunc(c.Groups, func(id uint32) bool {
			_, group := o.names(c.UID, id)
			return is(group, id)
		})
	}
	return false
}

// admit checks that the caller of a request has some rights of a node. The kernel has just asked for a node that has to be checked, so
// what is known of it is fresh.
func (n node) admit(cancel <-chan struct{}, header *gofuse.InHeader, want uint32) syscall.Errno {
	if want == 0 || n.m.opts.ACL || !n.m.opts.AllowOther {
		return 0
	}
	var info client.Info
	if last := n.lastEntry(); last != nil {
		info = last.Info
	} else {
		ctx, stop := n.m.request(cancel, header)
		defer stop()
		var err error
		if info, _, err = n.current(ctx); err != nil && err != syscall.ESTALE { // which the request finds out itself
			return n.m.failed("access", n.path(), err)
		}
	}
	if n.m.denies(info, header.Pid, want) {
		return syscall.EACCES
	}
	return 0
}

// admitting is [router.serve] for a request that needs some rights of its node.
func (r *router) admitting(cancel <-chan struct{}, header *gofuse.InHeader, want uint32, answer func(*fileSystem) gofuse.Status) gofuse.Status {
	return r.serve(header.NodeId, func(s *fileSystem) gofuse.Status {
		if errno := (node{s.m, header.NodeId}).admit(cancel, header, want); errno != 0 {
			return status(errno)
		}
		return answer(s)
	})
}

// rightsToOpen is what an open with some flags needs.
func rightsToOpen(flags uint32) (want uint32) {
	const toExecute = 0x20 // the kernel's __FMODE_EXEC
	if flags&toExecute != 0 {
		return unix.X_OK
	}
	if flags&syscall.O_ACCMODE != syscall.O_WRONLY {
		want |= unix.R_OK
	}
	if flags&syscall.O_ACCMODE != syscall.O_RDONLY || flags&syscall.O_TRUNC != 0 {
		want |= unix.W_OK
	}
	return want
}

// rightsToSet is what a change of attributes needs. The kernel leaves all others to the owner, or to who has the file open for writing.
func rightsToSet(in *gofuse.SetAttrIn) uint32 {
	if in.Valid&gofuse.FATTR_FH == 0 && in.Valid&(gofuse.FATTR_SIZE|gofuse.FATTR_MTIME_NOW) != 0 {
		return unix.W_OK
	}
	return 0
}

// rightsToSetXattr is what a change of an extended attribute needs. A list is its owner's to change, whatever it says.
func rightsToSetXattr(attr string) uint32 {
	if isACL(attr) {
		return 0
	}
	return unix.W_OK
}
