package fuse

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Extended attributes, with Options.XAttrs:
//
//	user.goosefs.id       file id, which names this version
//	user.goosefs.cached   percent of the bytes that workers hold
//	user.goosefs.ufs      where it is in the under file system
//	user.goosefs.workers  hosts that hold a part of it
//	user.goosefs.read     how it is read, or would be: passthrough (by the kernel), descriptor (by the mount, from a
//	                      worker's disk, all of it, verified), or mount (which asks a worker) and why not directly
//
// What the masters keep as an attribute of a file is there, too: name as user.name. Ours go before theirs.
const (
	xattrPrefix = "user.goosefs."
	userPrefix  = "user."
)

// xattr is the value of an attribute.
func xattr(info client.Info, name string) (value string, ok bool) {
	switch name {
	case "id":
		return strconv.FormatInt(info.ID, 10), true
	case "ufs":
		return info.UFSPath, true
	case "cached":
		return strconv.Itoa(info.Percent), !info.Dir
	case "workers":
		return strings.Join(holders(info), ","), !info.Dir
	case "read":
		return "", !info.Dir // it is not in the info
	}
	return "", false
}

// holders are the hosts that hold a part of the file, in the order of its blocks.
func holders(info client.Info) []string {
	var hosts []string
	for _, b := range info.Blocks {
		for _, l := range b.Locations {
			if l.Cached() && !slices.Contains(hosts, l.Host) {
				hosts = append(hosts, l.Host)
			}
		}
	}
	return hosts
}

// GetXAttr asks the tree anew: what is cached changes all the time. Names that nobody can have cost no call.
func (s *fileSystem) GetXAttr(cancel <-chan struct{}, header *gofuse.InHeader, attr string, dest []byte) (uint32, gofuse.Status) {
	ctx, stop := s.m.request(cancel, header)
	defer stop()
	n, thread := node{s.m, header.NodeId}, header.Pid
	switch {
	case isACL(attr):
		return n.getACL(ctx, thread, attr, dest)
	case !n.m.opts.XAttrs:
		return 0, status(syscall.EOPNOTSUPP)
	case !strings.HasPrefix(attr, userPrefix):
		return 0, gofuse.ENODATA
	}
	kind := n.kind()
	name, ours := strings.CutPrefix(attr, xattrPrefix)
	if ours {
		_, ours = xattr(client.Info{Dir: kind == syscall.S_IFDIR}, name)
	}
	info, err := n.ask(ctx, thread)
	if err != nil {
		return 0, status(n.refuse("getxattr", thread, err))
	}
	if s.m.denies(info, thread, unix.R_OK) {
		return 0, gofuse.EACCES
	}
	if !ours {
		value, ok := info.Xattr[strings.TrimPrefix(attr, userPrefix)]
		if !ok {
			return 0, gofuse.ENODATA
		}
		return fit(string(value), dest)
	}
	value, _ := xattr(info, name)
	if kind == syscall.S_IFREG && name == "read" {
		value = n.readMode(ctx, info)
	}
	return fit(value, dest)
}

func (n node) getACL(ctx context.Context, thread uint32, attr string, dest []byte) (uint32, gofuse.Status) {
	ask := n.recent
	if n.m.opts.ACL { // the kernel keeps the answer, and decides by it
		ask = n.ask
	}
	info, err := ask(ctx, thread)
	if err != nil {
		return 0, status(n.refuse("getxattr", thread, err))
	}
	if list := listOf(info, attr); len(list) > 0 {
		return fit(n.m.owners.encodeACL(list), dest)
	}
	return 0, gofuse.ENODATA
}

// ask asks anew for all that is known of the node.
func (n node) ask(ctx context.Context, thread uint32) (client.Info, error) {
	defer n.pin()()
	info, _, err := n.askByName(ctx)
	if err == syscall.ESTALE && n.outlivesName(thread) {
		return n.locate(ctx)
	}
	return info, err
}

// ListXAttr lists the ACLs and the attributes that the masters keep. Ours are not listed: cp -a would copy them, and rsync -X would try to remove them.
func (s *fileSystem) ListXAttr(cancel <-chan struct{}, header *gofuse.InHeader, dest []byte) (uint32, gofuse.Status) {
	ctx, stop := s.m.request(cancel, header)
	defer stop()
	n, thread := node{s.m, header.NodeId}, header.Pid
	if n.kind() == syscall.S_IFLNK {
		return 0, 0 // the kernel lets links have no attributes of users
	}
	ask := n.recent
	if s.m.opts.XAttrs {
		ask = n.ask
	}
	info, err := ask(ctx, thread)
	if err != nil {
		return 0, status(n.refuse("listxattr", thread, err))
	}
	var all strings.Builder
	for _, attr := range []string{aclAccess, aclDefault} {
		if len(listOf(info, attr)) > 0 {
			all.WriteString(attr + "\x00")
		}
	}
	if !s.m.opts.XAttrs {
		return fit(all.String(), dest)
	}
	for _, name := range slices.Sorted(maps.Keys(info.Xattr)) {
		if client.IsChecksumXattr(name) { // on a copy they would outlast the next write
			continue
		}
		own, ours := strings.CutPrefix(userPrefix+name, xattrPrefix)
		if _, taken := xattr(info, own); validXattrName(name) && !(ours && taken) {
			all.WriteString(userPrefix + name + "\x00")
		}
	}
	return fit(all.String(), dest)
}

// validXattrName says if the kernel takes a name, with its prefix.
func validXattrName(name string) bool {
	return name != "" && len(userPrefix)+len(name) <= nameMax && !strings.Contains(name, "\x00")
}

// fit copies a value to dest and gives its size; ERANGE tells the caller to bring a larger buffer.
func fit(value string, dest []byte) (uint32, gofuse.Status) {
	if len(dest) < len(value) {
		return uint32(len(value)), gofuse.ERANGE
	}
	return uint32(copy(dest, value)), 0
}

// SetXAttr has the masters keep an attribute, by its name without "user.".
func (s *fileSystem) SetXAttr(cancel <-chan struct{}, in *gofuse.SetXAttrIn, attr string, data []byte) gofuse.Status {
	if isACL(attr) {
		return s.setACL(cancel, &in.InHeader, attr, data)
	}
	return status(s.changeXattr(cancel, &in.InHeader, attr, func(ctx context.Context, at, name string, info client.Info) error {
		_, there := info.Xattr[name]
		switch {
		case there && in.Flags&unix.XATTR_CREATE != 0 && !repeated(&in.InHeader):
			return syscall.EEXIST
		case !there && in.Flags&unix.XATTR_REPLACE != 0:
			return syscall.ENODATA
		}
		return s.m.changes.fs.SetXattr(ctx, at, map[string][]byte{name: data})
	}))
}

// RemoveXAttr has them forget it.
func (s *fileSystem) RemoveXAttr(cancel <-chan struct{}, header *gofuse.InHeader, attr string) gofuse.Status {
	if isACL(attr) {
		return s.setACL(cancel, header, attr, nil)
	}
	return status(s.changeXattr(cancel, header, attr, func(ctx context.Context, at, name string, info client.Info) error {
		if _, there := info.Xattr[name]; !there && !repeated(header) {
			return syscall.ENODATA
		}
		return s.m.changes.fs.SetXattr(ctx, at, nil, name)
	}))
}

func (s *fileSystem) changeXattr(cancel <-chan struct{}, header *gofuse.InHeader, attr string, do func(ctx context.Context, at, name string, info client.Info) error) syscall.Errno {
	name, users := strings.CutPrefix(attr, userPrefix)
	switch {
	case s.m.changes == nil:
		return syscall.EROFS
	case !users || !s.m.opts.XAttrs:
		return syscall.EOPNOTSUPP
	case strings.HasPrefix(attr, xattrPrefix):
		return syscall.EPERM
	}
	ctx, stop := s.m.change(cancel, header)
	defer stop()
	n := node{s.m, header.NodeId}
	defer n.pin()()
	info, err := n.ask(ctx, header.Pid)
	if err == nil {
		err = n.changeByPath(ctx, func(ctx context.Context, at string) error {
			err := do(ctx, at, name, info)
			s.m.names.Touch(at) // the next stat must show the new status time, and may come before the push
			s.m.pushes.note(n.id, s.m.trust.tick(), false)
			return err
		})
	}
	switch errno := errnoOf(err); errno {
	case 0, syscall.ENODATA, syscall.EEXIST:
		return errno
	default:
		return n.refuse("setxattr", header.Pid, err)
	}
}
