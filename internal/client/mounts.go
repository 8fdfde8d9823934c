package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// Namespace is a mount directly below "/", with policies for the files in it.
type Namespace struct {
	Name string
	Dir  Info // of the mount point

	Write, Read string // policies by name; "" where there is none, as of a mount that was not made as a namespace

	TTL    time.Duration // how long its files live; 0 for ever
	Action TTLAction     // what happens to them then
}

// ReadPolicy says what becomes of bytes that are read, in GooseFS's words. The numbers are those of goosefs ns --rPolicy.
type ReadPolicy int

// The policies. Those that are consistent have the masters compare a file with the under file system whenever it is asked for.
const (
	NoCache                ReadPolicy = 1 // workers keep nothing
	Cache                  ReadPolicy = 2
	CachePromote           ReadPolicy = 3 // the same here
	CacheConsistentPromote ReadPolicy = 4
	CacheConsistent        ReadPolicy = 5
)

// Keeps says whether workers keep what is read.
func (p ReadPolicy) Keeps() bool { return p != NoCache }

// Consistent says whether what is known of a file is believed only for a moment.
func (p ReadPolicy) Consistent() bool { return p == CacheConsistent || p == CacheConsistentPromote }

// String is the policy's name.
func (p ReadPolicy) String() string { return pb.ReadPType(p).String() }

// TTLAction says what happens to files that have lived for their time.
type TTLAction int

// The actions. The numbers are those of the wire.
const (
	TTLDelete            TTLAction = 0 // from the under file system, too
	TTLDeleteOnlyGoosefs TTLAction = 1 // from the namespace and the cache
	TTLFree              TTLAction = 2 // from the cache
)

// String is the action's name.
func (a TTLAction) String() string { return pb.TtlAction(a).String() }

// NamespaceOptions of a new namespace.
type NamespaceOptions struct {
	ReadOnly, Shared bool
	Options          map[string]string
	Secrets          []string   // names of options whose values masters show nobody
	Write            WriteType  // CacheThrough by default
	Read             ReadPolicy // Cache by default
}

// NamespaceChange says what of a namespace is to be another way; nil leaves it as it is.
type NamespaceChange struct {
	ReadOnly, Shared *bool
	Options          map[string]string // that are added or replaced or, where the value is "", removed
	Secrets          []string          // see [NamespaceOptions]
}

// NamespacePolicy says which policies of a namespace are to be others; nil leaves one as it is, and a type of 0 makes it
// the default. TTL is whole milliseconds, 0 for ever.
type NamespacePolicy struct {
	Write  *WriteType
	Read   *ReadPolicy
	TTL    *time.Duration
	Action *TTLAction
}

// CreateNamespace makes the under file system at the URI ufs appear at "/" and name.
func (a *Admin) CreateNamespace(ctx context.Context, name, ufs string, o NamespaceOptions) error {
	req := &pb.CreateNamespacePRequest{Namespace: &name, UfsPath: &ufs, Options: &pb.CreateNamespacePOptions{
		ReadOnly: &o.ReadOnly, Shared: &o.Shared, Properties: o.Options, Secrets: o.Secrets,
		WritePType: pb.WritePType(o.Write).Enum(), ReadPType: pb.ReadPType(o.Read).Enum(), CommonOptions: newOperation(),
	}}
	return change(ctx, a.conn.files("create", "/"+name).CreateNamespace, req)
}

// DeleteNamespace takes a namespace away. The under file system is not touched.
func (a *Admin) DeleteNamespace(ctx context.Context, name string) error {
	req := &pb.DeleteNamespacePRequest{Namespace: &name, Options: &pb.DeleteNamespacePOptions{CommonOptions: newOperation()}}
	return change(ctx, a.conn.files("delete", "/"+name).DeleteNamespace, req)
}

// UpdateNamespace changes how a namespace is mounted.
func (a *Admin) UpdateNamespace(ctx context.Context, name string, o NamespaceChange) error {
	req := &pb.UpdateNamespacePRequest{Namespace: &name, Options: &pb.UpdateNamespacePOptions{
		ReadOnly: o.ReadOnly, Shared: o.Shared, Properties: o.Options, Secrets: o.Secrets, CommonOptions: newOperation(),
	}}
	return change(ctx, a.conn.files("update", "/"+name).UpdateNamespace, req)
}

// SetNamespacePolicy changes what a namespace says of its files.
func (a *Admin) SetNamespacePolicy(ctx context.Context, name string, o NamespacePolicy) error {
	options := &pb.SetNamespaceAttributePOptions{CommonOptions: newOperation()}
	if o.Write != nil {
		options.WritePType = pb.WritePType(*o.Write).Enum()
	}
	if o.Read != nil {
		options.ReadPType = pb.ReadPType(*o.Read).Enum()
	}
	if o.TTL != nil {
		ms := o.TTL.Milliseconds()
		if *o.TTL == 0 {
			ms = noTTL
		}
		options.Ttl = &ms
	}
	if o.Action != nil {
		options.TtlAction = pb.TtlAction(*o.Action).Enum()
	}
	req := &pb.SetNamespaceAttributePRequest{Namespace: &name, Options: options}
	return change(ctx, a.conn.files("set", "/"+name).SetNamespaceAttribute, req)
}

// noTTL is the time to live, on the wire, of what lives for ever.
const noTTL = -1

// StatNamespace tells of one namespace.
func (a *Admin) StatNamespace(ctx context.Context, name string) (Namespace, error) {
	req := &pb.StatNamespacePRequest{Namespace: &name}
	resp, err := a.conn.files("stat", "/"+name).StatNamespace(ctx, req)
	if err != nil {
		return Namespace{}, err
	}
	return namespaceOf(resp.GetFileInfo()), nil
}

// Namespaces are all namespaces, by name.
func (a *Admin) Namespaces(ctx context.Context) ([]Namespace, error) {
	return callLeader(ctx, a.conn, "namespaces", "/", func(ctx context.Context, conn *grpc.ClientConn) (list []Namespace, err error) {
		stream, err := pb.NewFileSystemMasterClientServiceClient(conn).ListNamespace(ctx, &pb.ListNamespacePRequest{})
		if err != nil {
			return nil, err
		}
		for {
			page, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return list, nil
			}
			if err != nil {
				return nil, err
			}
			for _, p := range page.GetFileInfo() {
				list = append(list, namespaceOf(p))
			}
		}
	})
}

// The attributes by which the directories of a namespace tell its policies.
const (
	writePolicyXattr = "innerWriteType"
	readPolicyXattr  = "innerReadType"
)

func namespaceOf(p *pb.FileInfo) Namespace {
	n := Namespace{
		Name: p.GetName(), Dir: infoOf(p), Action: TTLAction(p.GetTtlAction()),
		Write: string(p.GetXattr()[writePolicyXattr]), Read: string(p.GetXattr()[readPolicyXattr]),
	}
	if ms := p.GetTtl(); ms > 0 {
		n.TTL = time.Duration(ms) * time.Millisecond
	}
	return n
}

// Mount makes the under file system at the URI ufs appear at path.
func (a *Admin) Mount(ctx context.Context, path, ufs string, o MountOptions) error {
	req := &pb.MountPRequest{GoosefsPath: &path, UfsPath: &ufs, Options: &pb.MountPOptions{
		ReadOnly: &o.ReadOnly, Shared: &o.Shared, Properties: o.Options, Secrets: o.Secrets, CommonOptions: newOperation(),
	}}
	return change(ctx, a.conn.files("mount", path).Mount, req)
}

// UpdateMount gives the mount at path other settings, all of them. What is cached stays, and readers go on. An option keeps a
// secret value that is given as [MountPoint] shows it.
func (a *Admin) UpdateMount(ctx context.Context, path string, o MountOptions) error {
	req := &pb.UpdateMountPRequest{GoosefsPath: &path, Options: &pb.MountPOptions{
		ReadOnly: &o.ReadOnly, Shared: &o.Shared, Properties: o.Options, Secrets: o.Secrets, CommonOptions: newOperation(),
	}}
	return change(ctx, a.conn.files("update", path).UpdateMount, req)
}

// Unmount takes the mount at path away. The under file system is not touched.
func (a *Admin) Unmount(ctx context.Context, path string) error {
	req := &pb.UnmountPRequest{GoosefsPath: &path, Options: &pb.UnmountPOptions{CommonOptions: newOperation()}}
	return change(ctx, a.conn.files("unmount", path).Unmount, req)
}

// Mounts is the mount table, by path.
func (a *Admin) Mounts(ctx context.Context) ([]MountPoint, error) {
	resp, err := a.conn.files("mounts", "/").GetMountTable(ctx, &pb.GetMountTablePRequest{})
	if err != nil {
		return nil, err
	}
	var mounts []MountPoint
	for path, p := range resp.GetMountPoints() {
		mounts = append(mounts, MountPoint{
			Path: path, UFS: p.GetUfsUri(), Type: p.GetUfsType(), Capacity: p.GetUfsCapacityBytes(), Used: p.GetUfsUsedBytes(),
			ReadOnly: p.GetReadOnly(), Shared: p.GetShared(), Options: p.GetProperties(), ID: p.GetMountId(),
		})
	}
	slices.SortFunc(mounts, func(a, b MountPoint) int { return cmp.Compare(a.Path, b.Path) })
	return mounts, nil
}

// UFSMode says what may be done with an under file system.
type UFSMode = pb.UfsPMode

// The modes.
const (
	UFSNoAccess  = pb.UfsPMode_NO_ACCESS
	UFSReadOnly  = pb.UfsPMode_READ_ONLY
	UFSReadWrite = pb.UfsPMode_READ_WRITE
)

// SetUFSMode says what may be done with the under file system at the URI ufs, through all of its mounts.
func (a *Admin) SetUFSMode(ctx context.Context, ufs string, mode UFSMode) error {
	req := &pb.UpdateUfsModePRequest{UfsPath: &ufs, Options: &pb.UpdateUfsModePOptions{UfsMode: &mode}}
	return change(ctx, a.conn.files("ufs mode", ufs).UpdateUfsMode, req)
}

// StateLockHolders names what holds up all changes of the namespace.
func (a *Admin) StateLockHolders(ctx context.Context) (holders []string, err error) {
	reply, err := a.conn.files("state lock", "/").GetStateLockHolders(ctx, &pb.GetStateLockHoldersPRequest{})
	return reply.GetThreads(), err
}

// PathSettings are what is set for all paths.
type PathSettings = paths.Settings

// SettingsChange is what to set for a path and all below it; nil leaves it as it is.
type SettingsChange struct {
	Pinned     *bool // whether workers keep what they have cached, whatever else needs room
	Media      []string
	TTL        *time.Duration // 0 for ever
	Action     *TTLAction     // at the end of TTL; TTLFree by default
	CopiesMin  *int           // workers that keep a block, which the masters see to; 0: none need to
	CopiesMax  *int           // workers that keep a block; negative: any number
	Quota      *int64         // bytes that files below the path may have together; 0: any number
	Properties map[string]string
	Remove     []string // properties
}

// Request is the change as masters take it.
func (c SettingsChange) Request(path string) *clusterpb.ChangeSettingsRequest {
	set := &clusterpb.PathSettings{Pinned: c.Pinned, Media: c.Media, Quota: c.Quota, Properties: c.Properties}
	if c.TTL != nil {
		set.TtlMs, set.TtlAction = proto.Int64(c.TTL.Milliseconds()), int32(TTLFree)
		if c.Action != nil {
			set.TtlAction = int32(*c.Action)
		}
	}
	if c.CopiesMin != nil {
		set.CopiesMin = proto.Int32(int32(*c.CopiesMin))
	}
	if c.CopiesMax != nil {
		set.CopiesMax = proto.Int32(int32(*c.CopiesMax))
	}
	req := &clusterpb.ChangeSettingsRequest{Path: path, Set: set, RemoveProperties: c.Remove}
	if c.Pinned == nil && c.TTL == nil && c.CopiesMin == nil && c.CopiesMax == nil && c.Quota == nil && len(c.Properties) == 0 {
		req.Set = nil
	}
	return req
}

// ChangeSettings changes what is set for a path.
func (a *Admin) ChangeSettings(ctx context.Context, path string, c SettingsChange) error {
	return change(ctx, clusterpb.NewPathsClient(a.conn.toLeader("set", path)).ChangeSettings, c.Request(path))
}

// PathSettings tells what is set for all paths.
func (a *Admin) PathSettings(ctx context.Context) (PathSettings, error) {
	list, err := clusterpb.NewPathsClient(a.conn.toLeader("settings", "/")).ListSettings(ctx, &clusterpb.ListSettingsRequest{})
	return paths.SettingsFrom(list), err
}
