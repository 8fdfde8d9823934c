package master

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"

	"google.golang.org/protobuf/proto"
)

// SetAttribute changes mode, owner and group, and the write type of a directory. An under file system that keeps modes,
// times, owners or extended attributes gets those too.
func (s *fileService) SetAttribute(ctx context.Context, req *pb.SetAttributePRequest) (*pb.SetAttributePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	if o.GetPersisted() {
		return nil, &metastore.Error{
			Text: "That " + req.GetPath() + " is persisted cannot be set by a client",
			Err:  metastore.PathError("setattribute", req.GetPath(), syscall.ENOTSUP),
		}
	}
	if err := s.core.Guard.CheckWritable("setattribute", req.GetPath(), o.GetRecursive()); err != nil {
		return nil, err
	}
	set := metastore.SetAttribute{Header: s.core.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), Recursive: o.GetRecursive()}
	if o != nil {
		set.Owner, set.Group = o.Owner, o.Group
		set.ModTime, set.AccessTime = o.LastModificationTimeMs, o.LastAccessTimeMs
		set.ModNanos, set.AccessNanos = nanosOf(o.GetModificationNanos()), nanosOf(o.GetAccessNanos())
	}
	if o.GetMode() != nil {
		set.Mode = proto.Uint32(core.ModeOf(o.GetMode()))
	}
	var r metastore.Resolution
	var err error
	if !s.core.Applied(set.OpID) {
		r, err = s.core.Metadata.Stat(ctx, set.Path, s.core.Settings.MaxAgeFor(set.Path, o.GetCommonOptions()))
	}
	if err == nil {
		set.PassedLink, _ = s.core.Store.FollowedLinkAt(r.Path)
		err = core.CheckLinksForAttributes(ctx, s.core.Store, "setattribute", r, set.Recursive)
	}
	if err == nil {
		err = setXattrs(&set, o)
	}
	if err == nil {
		err = setWriteType(&set, o, r)
	}
	if err == nil && set.Recursive {
		err = s.loadTreeToChange(ctx, r, req)
	}
	if err != nil {
		return nil, err
	}
	_, folder := LocalFolder(r.Mount.UFS)
	chowns := (set.Owner != nil || set.Group != nil) && folder && os.Geteuid() == 0
	_, err = s.core.Change(ctx, writeback.Change{
		Path: set.Path, Header: set.Header, Wait: s.core.Settings.WaitsForStore(ctx, set.Path), Touched: []string{path.Clean(set.Path)},
		CacheOnly: set.Mode == nil && set.ModTime == nil && !chowns && len(o.GetSetXattr())+len(o.GetRemoveXattr()) == 0,
		Command:   func(h metastore.Header) writeback.Command { set.Header = h; return set },
	})
	reply := &pb.SetAttributePResponse{}
	if err == nil && r.Inode != nil && wire.IsQuiet(ctx) { // no invalidation makes the caller ask
		reply.FileInfo = s.describeChanged(set.Path, r.Inode.Dir).GetFileInfo()
	}
	return reply, err
}

// loadTreeToChange loads all names that a recursive change of a path is to reach, and checks the caller's rights to them.
func (s *fileService) loadTreeToChange(ctx context.Context, top metastore.Resolution, req any) error {
	if top.Inode == nil || !top.Inode.Dir || top.Mount.ReadOnly {
		return nil
	}
	trees := []string{top.Path}
	for _, mount := range s.core.Store.Mounts() {
		if metastore.PathBelow(mount.Path, top.Path) {
			if mount.ReadOnly {
				return nil // the command is refused
			}
			trees = append(trees, mount.Path)
		}
	}
	for _, p := range trees {
		age := s.core.Settings.MaxAgeFor(p, nil)
		loaded, err := s.core.Metadata.LoadTree(ctx, p, age)
		if r, _ := s.core.Store.Resolve(p); err == nil && !loaded {
			err = s.core.Metadata.WalkTree(ctx, r, age)
		}
		if err != nil {
			return err
		}
	}
	return s.core.Rights.Allow(ctx, req)
}

// nanosOf returns the nanoseconds that a request adds to a time in milliseconds, or 0 if they are out of range.
func nanosOf(n int32) int64 {
	if n <= 0 || n >= 1e6 {
		return 0
	}
	return int64(n)
}

// SetAcl changes the access control list of a path as the namespace has it. The under file system keeps its own.
func (s *fileService) SetAcl(ctx context.Context, req *pb.SetAclPRequest) (*pb.SetAclPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	action := req.GetAction()
	if action < pb.SetAclAction_REPLACE || action > pb.SetAclAction_REMOVE_DEFAULT {
		return nil, access.InvalidACL(req.GetPath(), "action", action.String())
	}
	entries, err := access.ParseACL(req.GetPath(), req.GetEntries())
	if err != nil {
		return nil, err
	}
	o := req.GetOptions()
	if err := s.core.Guard.CheckWritable("setacl", req.GetPath(), o.GetRecursive()); err != nil {
		return nil, err
	}
	set := metastore.SetACL{
		Header: s.core.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), Action: metastore.ACLAction(action), Entries: entries, Recursive: o.GetRecursive(),
	}
	if !s.core.Applied(set.OpID) {
		r, err := s.core.Metadata.Stat(ctx, set.Path, s.core.Settings.MaxAgeFor(set.Path, o.GetCommonOptions()))
		if err == nil {
			err = core.CheckLinksForAttributes(ctx, s.core.Store, "setacl", r, set.Recursive)
		}
		if err == nil && set.Recursive {
			err = s.loadTreeToChange(ctx, r, req)
		}
		if err != nil {
			return nil, err
		}
	}
	_, err = s.core.Propose(ctx, set, path.Clean(set.Path))
	return &pb.SetAclPResponse{}, err
}

// setXattrs has a SetAttribute change extended attributes, if its options name any. Those that mean something to masters are theirs.
func setXattrs(set *metastore.SetAttribute, o *pb.SetAttributePOptions) error {
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(o.GetSetXattr())), o.GetRemoveXattr()) {
		switch {
		case name == core.SettingsXattr, name == metastore.InnerWriteType, name == core.InnerReadType, strings.HasPrefix(name, "goosefs."):
			return &metastore.Error{
				Text: fmt.Sprintf("The attribute %q of %s has a meaning to the masters, and is not set like others", name, set.Path),
				Err:  metastore.PathError("setattribute", set.Path, syscall.EPERM),
			}
		}
	}
	if len(o.GetSetXattr()) > 0 {
		set.SetXattr = maps.Clone(o.GetSetXattr())
	}
	set.RemoveXattr = slices.Clone(o.GetRemoveXattr())
	return nil
}

// setWriteType has a SetAttribute change how clients write files in a directory, if its options say so. Clients of GooseFS
// read it from the directory's extended attributes ([metastore.InnerWriteType]), of which 2.x has a call to set no other. r is
// what the path is, as far as it must be looked at.
func setWriteType(set *metastore.SetAttribute, o *pb.SetAttributePOptions, r metastore.Resolution) error {
	if o == nil || o.WritePType == nil {
		return nil
	}
	refused := func(format string, args ...any) error {
		return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: metastore.PathError("setattribute", set.Path, syscall.EINVAL)}
	}
	name, known := pb.WritePType_name[int32(o.GetWritePType())]
	switch {
	case !known:
		return refused("Invalid write type %d of %s: it is 1 to 6, or 0 for none", o.GetWritePType(), set.Path)
	case r.Inode != nil && !r.Inode.Dir:
		return refused("%s is not a directory: only a directory says how files in it are written", set.Path)
	case set.Recursive:
		return refused("The write type of %s cannot be set recursively: directories that are made in it inherit it", set.Path)
	case o.GetWritePType() == pb.WritePType_UNSPECIFIED_WRITE_TYPE:
		set.RemoveXattr = append(set.RemoveXattr, metastore.InnerWriteType)
	default:
		if set.SetXattr == nil {
			set.SetXattr = make(map[string][]byte, 1)
		}
		set.SetXattr[metastore.InnerWriteType] = []byte(name)
	}
	return nil
}
