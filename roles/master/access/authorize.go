package access

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/ufs/frozen"

	"google.golang.org/grpc"
)

// Checker checks the permissions of calls. A change is checked before its handler runs. A call that only reads is checked
// before its answer is sent: by then the handler has asked the under file system. Each check is made on one state of the
// namespace, which may change before the call does its work.
type Checker struct {
	// Disabled says that owners and modes do not count. Limited callers still may not administrate, and neighbors get no more of a
	// folder of this host than they have on the host.
	Disabled bool
	// Enforced overrides Disabled while it returns true; it may be nil.
	Enforced   func() bool
	Superusers auth.Superusers
	HostGroups *auth.Groups // the numbers of a neighbor's groups
	Namespace  Namespace
	// Ready returns an error while this master cannot answer for the namespace.
	Ready func() error
	// Lookup resolves a path. It asks the under file system if the namespace does not know the path.
	Lookup func(ctx context.Context, path string) (metastore.Resolution, error)
	// LoadTree loads all that is below a directory into the namespace.
	LoadTree func(ctx context.Context, dir metastore.Resolution) error
	// CompareTree compares all that is below a directory with the under file system.
	CompareTree func(ctx context.Context, dir metastore.Resolution) error
	// PinOf is the path whose pin holds for a path; "" if it is not pinned.
	PinOf func(path string) string
	// SourceAt describes the mount that a path is in, and MountPoints lists all.
	SourceAt    func(path string) Source
	MountPoints func() []string
	// FileOf finds the file that a version, or a part of one, belongs to. reserved says that there is none yet.
	FileOf func(id int64) (f metastore.File, reserved bool, err error)
	// SharedAt are the paths in snapshots that show the bytes of an id.
	SharedAt func(id int64) iter.Seq[string]
	// HolderOf is the user for whom an id is reserved, if that is known.
	HolderOf func(id int64) (user string, known bool)

	keys keys
}

// Namespace is the part of [metastore.Store] that permissions are checked on.
type Namespace interface {
	Chain(path string) (chain []metastore.Inode, clean string, whole bool, err error)
	Get(id int64) (n metastore.Inode, path string, err error)
	List(dir int64, after string, limit int) ([]metastore.Inode, error)
}

// Off says whether owners and modes do not count now.
func (k *Checker) Off() bool { return k.Disabled && (k.Enforced == nil || !k.Enforced()) }

// ServerOptions make a gRPC server check the permissions of its calls.
func (k *Checker) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(k.unary), grpc.ChainStreamInterceptor(k.stream)}
}

// callerOf returns the caller of the call with the context.
func (k *Checker) callerOf(ctx context.Context) caller {
	id, _ := auth.Of(ctx)
	return k.callerWith(id)
}

func (k *Checker) callerWith(id auth.Identity) caller {
	c := caller{id: id, user: id.User}
	if id.User == "" || k.Off() && !id.Neighbor() {
		return c
	}
	if c.super = k.Superusers.Include(id); !c.super {
		c.groups = k.Superusers.Groups.Of(id.User)
	}
	if id.Neighbor() {
		c.neighbor = &account{id.UID, k.HostGroups.Of(id.Peer)}
	}
	return c
}

// exempt says that no permission of a file stops the caller.
func (k *Checker) exempt(c caller) bool { return c.super || k.Off() && c.neighbor == nil }

// Allow says whether the user of ctx may make a call, for work that a master does in the user's name.
func (k *Checker) Allow(ctx context.Context, req any) error {
	c := k.callerOf(ctx)
	if k.exempt(c) {
		return nil
	}
	if readsOnly(req) {
		return k.checkRead(c, req, nil)
	}
	if err := k.checkChange(ctx, c, "", req); err != errDirectoryExists {
		return err
	}
	return nil
}

// AllowFound is [Checker.Allow] for a call about a path that the master has found by an id. The refusal names the path only if the caller
// may list it.
func (k *Checker) AllowFound(ctx context.Context, p string, req any) error {
	return k.withoutHiddenPath(k.callerOf(ctx), p, k.Allow(ctx, req))
}

// IsSuperuser says whether the caller may do everything with files.
func (k *Checker) IsSuperuser(ctx context.Context) bool { return k.exempt(k.callerOf(ctx)) }

func (k *Checker) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	c := k.callerOf(ctx)
	batch, isBatch := req.(*pb.GetStatusBatchPRequest)
	switch {
	case (isBatch || readsOnly(req)) && k.exempt(c):
		return handler(ctx, req)
	case isBatch:
		return k.statusBatch(ctx, c, batch, handler)
	case readsOnly(req):
		reply, err := handler(ctx, req)
		k.hideNames(c, req, reply)
		if status, is := reply.(*pb.GetStatusPResponse); is && err == nil && k.grant(c, req.(*pb.GetStatusPRequest).GetPath(), status.GetFileInfo()) {
			return reply, nil
		}
		if refused := k.checkRead(c, req, err); refused != nil {
			return nil, refused
		}
		return reply, err
	}
	if err := k.checkChange(ctx, c, info.FullMethod, req); err == errDirectoryExists {
		if _, only := req.(*pb.CreateDirectoryPRequest); only {
			return &pb.CreateDirectoryPResponse{}, nil
		}
	} else if err != nil {
		return nil, err
	}
	if tree, is := req.(*clusterpb.LoadTreeRequest); is && k.Check(ctx, ListTree, tree.GetPath()) != nil {
		return &clusterpb.TreeLoaded{}, nil // the caller lists the directories one by one, as far as it may
	}
	reply, err := handler(ctx, req)
	if !k.exempt(c) && !k.Off() || c.id.Limited && !c.id.Verified() {
		removeMountOptions(reply, c.user)
	}
	k.hideNames(c, req, reply)
	return reply, k.Conceal(ctx, err)
}

// readsOnly says whether a call only reads the path that it names.
func readsOnly(req any) bool {
	switch req.(type) {
	case *pb.GetStatusPRequest, *pb.ListStatusPRequest, *pb.CheckAccessPRequest, *pb.GetLinkTargetPRequest, *clusterpb.ListPageRequest:
		return true
	}
	return false
}

// checkRead checks a call whose handler returned err.
func (k *Checker) checkRead(c caller, req any, err error) error {
	if err != nil && !absent(err) && !errors.Is(err, syscall.EINVAL) { // EINVAL: it is there, and no link
		return nil // the error reveals nothing about the path
	}
	required, _ := requiredPermissions(req)
	for _, r := range required {
		if err := k.checkPath(c, r); err != nil {
			return err
		}
	}
	return nil
}

// absent says whether err means that there is no such path.
func absent(err error) bool { return errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOTDIR) }

// statusBatch reports the paths of a batch that the caller may not see as failed, as single calls for them would fail.
func (k *Checker) statusBatch(ctx context.Context, c caller, req *pb.GetStatusBatchPRequest, handler grpc.UnaryHandler) (any, error) {
	reply, err := handler(ctx, req)
	batch, ok := reply.(*pb.GetStatusBatchPResponse)
	if err != nil || !ok {
		return reply, err
	}
	visible := &pb.GetStatusBatchPResponse{FailedPaths: batch.GetFailedPaths()}
	for _, info := range batch.GetFileInfos() {
		if !k.grant(c, info.GetPath(), info) && k.checkRead(c, &pb.GetStatusPRequest{Path: info.Path}, nil) != nil {
			visible.FailedPaths = append(visible.FailedPaths, info.GetPath())
			continue
		}
		visible.FileInfos = append(visible.FileInfos, info)
	}
	k.hideOmitted(c, visible.FileInfos...)
	return visible, nil
}

// errDirectoryExists says that a call may succeed without its handler: the directory that it creates exists already.
var errDirectoryExists = errors.New("the directory exists")

// checkChange checks a call before its handler runs.
func (k *Checker) checkChange(ctx context.Context, c caller, method string, req any) error {
	if id := reservedID(req); id != 0 && !k.exempt(c) {
		if err := k.checkReserved(c, id); err != nil {
			return err
		}
	}
	if open(method) {
		return nil
	}
	required, ok := requiredPermissions(req)
	blocks, named := req.(*pb.RemoveBlocksPRequest)
	switch {
	case !ok && !named:
		return k.checkRoleOrOwner(ctx, c, method, req)
	case k.exempt(c):
		return nil
	case named:
		for _, block := range blocks.GetBlockIds() {
			if err := k.checkUnpublished(c, wire.FileID(block)); err != nil {
				return err
			}
		}
		required = k.requiredForBlocks(blocks.GetBlockIds())
	}
	if c.neighbor != nil && actsLater(req) && slices.ContainsFunc(required, func(r requirement) bool { return k.guardedTree(r.path) }) {
		return permissionError(required[0], syscall.EPERM, "user=%s is not a superuser: copy jobs, times to live and settings of paths in a folder of this host are for those", c.user)
	}
	if required = slices.DeleteFunc(required, func(r requirement) bool { return !k.concerns(r) }); len(required) == 0 {
		return nil
	}
	if err := k.Ready(); err != nil {
		return err
	}
	for _, r := range required {
		found, err := k.Lookup(ctx, r.path)
		if err != nil {
			return err
		}
		chain, _, whole, err := k.Namespace.Chain(r.path)
		if err != nil {
			return err
		}
		err = k.checkChain(c, r, chain, whole)
		if err != nil && r.action == toEnsure && whole && chain[len(chain)-1].Dir && k.checkChain(c, requirement{path: r.path, action: toStat}, chain, whole) == nil {
			return errDirectoryExists
		}
		if err == nil && r.recursive && whole {
			err = k.checkTree(ctx, c, r, found, &chain[len(chain)-1])
		}
		if named {
			err = k.withoutHiddenPath(c, r.path, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// requiredForBlocks returns what the removal of blocks needs: write permission on their files. For blocks without a file
// see [Checker.checkUnpublished].
func (k *Checker) requiredForBlocks(blocks []int64) (required []requirement) {
	var files []int64
	for _, b := range blocks {
		files = append(files, wire.FileID(b))
	}
	slices.Sort(files)
	for _, id := range slices.Compact(files) {
		if _, p, err := k.Namespace.Get(id); err == nil {
			required = append(required, requirement{op: "removeblocks", path: p, action: toFill})
		}
	}
	return required
}

// removeMountOptions removes the options of mounts from an answer: they may hold secrets. Those of the user's snapshots stay.
func removeMountOptions(reply any, user string) {
	if table, ok := reply.(*pb.GetMountTablePResponse); ok {
		for _, mount := range table.GetMountPoints() {
			if user == "" || frozen.CreatorOf(mount.GetUfsUri(), mount.GetProperties()) != user {
				mount.Properties = nil
			}
		}
	}
}

func (k *Checker) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	c := k.callerOf(stream.Context())
	switch {
	case open(info.FullMethod):
		return handler(srv, stream)
	case info.FullMethod == clusterpb.Snapshots_ExportSnapshot_FullMethodName:
		return handler(srv, exportStream{stream, k, c})
	case info.FullMethod != pb.FileSystemMasterClientService_ListStatus_FullMethodName:
		if err := k.checkRole(c, info.FullMethod); err != nil {
			return err
		}
		return handler(srv, stream)
	case k.exempt(c):
		return handler(srv, stream)
	}
	l := &listStream{ServerStream: stream, checker: k, caller: c}
	err := handler(srv, l)
	if l.checked {
		return err
	}
	if refused := k.checkRead(c, l.req, err); refused != nil {
		return refused
	}
	return err
}

// listStream is the stream of a directory listing. It is checked before the first page is sent.
type listStream struct {
	grpc.ServerStream
	checker *Checker
	caller  caller
	req     any
	checked bool
}

// RecvMsg implements [grpc.ServerStream].
func (l *listStream) RecvMsg(m any) error {
	err := l.ServerStream.RecvMsg(m)
	l.req = m
	return err
}

// SendMsg implements [grpc.ServerStream].
func (l *listStream) SendMsg(m any) error {
	if !l.checked {
		l.checked = true
		if err := l.checker.checkRead(l.caller, l.req, nil); err != nil {
			return err
		}
	}
	l.checker.hideNames(l.caller, l.req, m)
	return l.ServerStream.SendMsg(m)
}

// checkRole checks a call that is not open and names no path. It is for workers, or for superusers. Without permissions, everybody
// is a superuser who is not limited.
func (k *Checker) checkRole(c caller, method string) error {
	ok, role := !c.id.Limited && (k.Off() || c.super), auth.Client
	switch {
	case ofWorkers(method):
		role = auth.Worker
		ok = ok && c.id.ActsAs(role)
	case method != clusterpb.Writeback_Backlog_FullMethodName: // mounts ask this, with the certificate of their host
		ok = ok && c.id.MayAdminister()
	}
	if ok {
		return nil
	}
	err := &fs.PathError{Op: path.Base(method), Path: c.user, Err: syscall.EPERM}
	return &metastore.Error{Text: k.Superusers.Explain(c.id, method, role), Err: err}
}

// ofWorkers says whether a method is for workers. The answers have the credentials of mounts, and the key of capabilities.
func ofWorkers(method string) bool {
	switch path.Dir(method)[1:] {
	case clusterpb.Workers_ServiceDesc.ServiceName, clusterpb.FileSources_ServiceDesc.ServiceName, clusterpb.Access_ServiceDesc.ServiceName:
		return true
	}
	return method == clusterpb.AccessKeys_FindAccessKey_FullMethodName || method == clusterpb.Health_ReportProxy_FullMethodName
}

// checkRoleOrOwner is checkRole, except that the owner of a directory may make a snapshot of it, and then export, verify and remove
// that. Imports and snapshots of the past stay with superusers: they can show files that the namespace has no rights for.
func (k *Checker) checkRoleOrOwner(ctx context.Context, c caller, method string, req any) error {
	refusal := k.checkRole(c, method)
	if refusal == nil || k.Off() || c.super || c.user == "" {
		return refusal
	}
	var p string
	switch req := req.(type) {
	case *clusterpb.CreateSnapshotRequest:
		if req.GetStored() || req.GetPast() != nil || req.GetPath() == "" {
			return refusal
		}
		return k.checkOwner(ctx, c, req.GetPath())
	case *clusterpb.SnapshotName:
		p, _ = frozen.SnapshotPath(req.GetName()) // empty if it is no name
	case *pb.UnmountPRequest:
		p = req.GetGoosefsPath()
	}
	if p == "" {
		return refusal
	}
	if source := k.sourceAt(clean(p)); source.At == p && source.Creator == c.user {
		return nil
	}
	return refusal
}

func (k *Checker) checkOwner(ctx context.Context, c caller, p string) error {
	if err := k.Ready(); err != nil {
		return err
	}
	found, err := k.Lookup(ctx, p)
	if err == nil {
		err = k.checkPath(c, requirement{op: "snapshot", path: p, action: toOwn})
	}
	if err == nil && found.Inode == nil {
		err = found.Absent("snapshot")
	}
	return err
}

// checkContent checks a read of the bytes that have an id. Any path that shows them will do.
func (k *Checker) checkContent(c caller, id int64) error {
	refusal := k.checkVersion(c, id, toStat)
	if refusal == nil || k.SharedAt == nil {
		return refusal
	}
	for p := range k.SharedAt(id) {
		if chain, _, _, err := k.Namespace.Chain(p); err == nil && chain[len(chain)-1].Content == id {
			if refusal = k.checkVersion(c, chain[len(chain)-1].ID, toStat); refusal == nil {
				break
			}
		}
	}
	return refusal
}

// exportStream is checked when its request has arrived.
type exportStream struct {
	grpc.ServerStream
	checker *Checker
	caller  caller
}

// RecvMsg implements [grpc.ServerStream].
func (s exportStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.checker.checkRoleOrOwner(s.Context(), s.caller, clusterpb.Snapshots_ExportSnapshot_FullMethodName, m)
}
