package fuse

import (
	"slices"
	"strconv"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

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
