package hdfs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var _ ufs.EditChecker = (*UFS)(nil)

// imitate gives a hidden file of mode 600 the owner, group, replication, extended attributes, access control list and mode of the file that it is to
// replace. HDFS cannot write in place, so an edit is refused where that fails. No step opens the file to anybody whom the original keeps out.
func (s store) imitate(hidden, original string) error {
	from, to := s.u.path(original), s.u.path(hidden)
	want, err := s.status(from)
	if err != nil {
		return err
	}
	has, err := s.status(to)
	if err != nil {
		return err
	}
	owner, group := differing(want.GetOwner(), has.GetOwner()), differing(want.GetGroup(), has.GetGroup())
	if owner+group != "" {
		if err := s.c.Chown(to, owner, group); s.errno(err) == syscall.EACCES {
			return &ufs.Reason{Errno: syscall.EACCES, Text: "goosefs may not give a file to " + want.GetOwner() + ":" + want.GetGroup() + ", which an edit must keep"}
		} else if err != nil {
			return err
		}
	}
	if copies := want.GetBlockReplication(); copies != has.GetBlockReplication() && copies > 0 {
		if _, err := execute(s.c, "setReplication", map[string]any{"src": to, "replication": copies}); err != nil {
			return err
		}
	}
	if err := s.copyXattrs(from, to); err != nil {
		return err
	}
	mode := want.GetPermission().GetPerm() & 0o1777
	if err := s.copyList(from, to, mode); err != nil && !unsupported(err) {
		return err
	}
	return s.c.Chmod(to, fs.FileMode(mode))
}

func (s store) status(path string) (*hdfs.FileStatus, error) {
	found, err := s.c.Stat(path)
	if err != nil {
		return nil, err
	}
	return found.Sys().(*hdfs.FileStatus), nil
}

// differing returns want, or nothing if a file has that.
func differing(want, has string) string {
	if want == has {
		return ""
	}
	return want
}

// copyXattrs copies the extended attributes that HDFS shows to this user.
func (s store) copyXattrs(from, to string) error {
	all, err := s.c.ListXAttrs(from)
	if err == nil {
		all, err = s.c.GetXAttrs(from, slices.Collect(maps.Keys(all))...)
	}
	if unsupported(err) {
		return nil
	}
	for name, value := range all {
		err = cmp.Or(err, s.c.SetXAttr(to, name, value))
	}
	return err
}

// copyList gives a file exactly the access control list of another, which has a mode. So it loses what it has inherited from its folder.
func (s store) copyList(from, to string, mode uint32) error {
	reply, err := execute(s.c, "getAclStatus", map[string]any{"src": from})
	if err != nil {
		return err
	}
	get := func(m protoreflect.Message, name protoreflect.Name) protoreflect.Value {
		return m.Get(m.Descriptor().Fields().ByName(name))
	}
	request, err := message("setAcl", "Request")
	if err != nil {
		return err
	}
	list, named := request.NewField(request.Descriptor().Fields().ByName("aclSpec")).List(), get(get(reply.ProtoReflect(), "result").Message(), "entries").List()
	for i := range named.Len() {
		list.Append(protoreflect.ValueOf(proto.Clone(named.Get(i).Message().Interface()).ProtoReflect()))
	}
	// The status leaves out the entries that the mode has.
	const user, group, mask, other = 0, 1, 2, 3 // AclEntryTypeProto
	middle := uint32(group)
	if named.Len() > 0 {
		middle = mask
	}
	for kind, rights := range map[uint32]uint32{user: mode >> 6, middle: mode >> 3, other: mode} {
		entry := list.AppendMutable().Message()
		for name, value := range map[protoreflect.Name]uint32{"type": kind, "scope": 0, "permissions": rights & 7} {
			entry.Set(entry.Descriptor().Fields().ByName(name), protoreflect.ValueOfEnum(protoreflect.EnumNumber(value)))
		}
	}
	_, err = execute(s.c, "setAcl", map[string]any{"src": to, "aclSpec": list})
	return err
}

// RefusesEdits implements [ufs.EditChecker].
func (u *UFS) RefusesEdits() bool { return true }

// CheckEdit implements [ufs.EditChecker]. HDFS does not tell who is a superuser, or in a group, so it is tried on an empty hidden file.
func (u *UFS) CheckEdit(ctx context.Context, name string) error {
	return u.repeat(ctx, "edit", name, func(s store, name string) error {
		file, err := s.status(u.path(name))
		if err != nil {
			return err
		}
		dir, err := s.status(u.path(ufs.Parent(name)))
		if err != nil || file.GetOwner() == s.c.User() && file.GetGroup() == dir.GetGroup() { // as a new file would be
			return err
		}
		hidden, err := ufs.StagedFor(ufs.Draft{Name: name, Token: "check-" + rand.Text()})
		if err != nil {
			return err
		}
		defer func() { _ = s.remove(hidden) }() // or Sweep does
		if _, err := s.write(ctx, hidden, nil); err != nil {
			return err
		}
		return s.imitate(hidden, name)
	})
}

// unsupported reports whether a cluster has turned off what was asked for.
func unsupported(err error) bool {
	var remote hdfs.Error
	return errors.As(err, &remote) && strings.Contains(remote.Message(), "has been disabled")
}
