package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/ufs/web"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// Namespace is the part of [metastore.Store] that says what a call is about.
type Namespace interface {
	Resolve(path string) (metastore.Resolution, error)
	Get(id int64) (n metastore.Inode, path string, err error)
	File(number int64) (metastore.File, error)
}

// Around returns the options of a server's gate, between those that record its calls. So the log has also what the gate refuses.
func (l *Log) Around(gate []grpc.ServerOption, names Namespace) []grpc.ServerOption {
	r := recorder{l, names}
	options := append([]grpc.ServerOption{grpc.ChainUnaryInterceptor(r.unary), grpc.ChainStreamInterceptor(r.stream)}, gate...)
	return append(options,
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			admitted(ctx)
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			admitted(stream.Context())
			return handler(srv, stream)
		}))
}

type recorder struct {
	log   *Log
	names Namespace
}

// call is what is known of one while it runs.
type call struct {
	method string
	began  time.Time
	id     auth.Identity
	about  atomic.Pointer[subject] // from its first message, which a stream may receive on another goroutine
}

type callKey struct{}

// admitted notes who the gate says is calling.
func admitted(ctx context.Context) {
	if c, ok := ctx.Value(callKey{}).(*call); ok {
		c.id, _ = auth.Of(ctx)
	}
}

func (r recorder) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (reply any, err error) {
	c := &call{method: info.FullMethod, began: time.Now()}
	r.note(c, req)
	err = syscall.EIO // if it panics
	defer func() { r.record(ctx, c, reply, err) }()
	return handler(context.WithValue(ctx, callKey{}, c), req)
}

func (r recorder) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
	c := &call{method: info.FullMethod, began: time.Now()}
	err = syscall.EIO // if it panics
	defer func() { r.record(stream.Context(), c, nil, err) }()
	return handler(srv, &recordedStream{stream, context.WithValue(stream.Context(), callKey{}, c), r, c})
}

type recordedStream struct {
	grpc.ServerStream
	ctx      context.Context
	recorder recorder
	call     *call
}

func (s *recordedStream) Context() context.Context { return s.ctx }

func (s *recordedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil && s.call.about.Load() == nil {
		s.recorder.note(s.call, m)
	}
	return err
}

// note looks at what a request is about, before the call removes or renames it.
func (r recorder) note(c *call, req any) {
	var s subject
	if _, login := req.(*pb.SaslMessage); login || !routine(c.method) {
		s = subjectOf(req, r.names)
		s.inode = r.inodeAt(s.src)
	}
	c.about.Store(&s)
}

func (r recorder) inodeAt(p string) *metastore.Inode {
	if p == "" {
		return nil
	}
	found, _ := r.names.Resolve(p) // what is no path has no inode
	return found.Inode
}

func (r recorder) record(ctx context.Context, c *call, reply any, err error) {
	failure, allowed := outcome(err)
	if allowed && routine(c.method) {
		return
	}
	e := event{
		at: c.began, succeeded: err == nil, allowed: allowed, user: c.id.User, auth: authOf(c.id), by: c.id.By, peer: c.id.Peer,
		cmd: command(c.method), took: time.Since(c.began), failure: failure,
	}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		e.ip = p.Addr.String()
	}
	s := c.about.Load()
	if s == nil {
		s = &subject{}
	}
	if s.claimed.By != "" {
		e.user, e.by, e.auth = s.claimed.User, s.claimed.By, auth.SIMPLE.String()
	}
	if s.cmd != "" && c.id.ActsAs(auth.Worker) {
		e.user, e.by, e.cmd = s.user, c.id.User, s.cmd
	}
	if state, is := reply.(*clusterpb.QueueState); is && err == nil {
		r.recordChanges(e, s.changes, state)
		return
	}
	if len(s.batch) > 0 {
		r.recordBatch(e, s.batch, reply)
		return
	}
	if e.src, e.dst, e.inode = s.src, s.dst, s.inode; err == nil {
		if p := publishedAt(reply); p != "" && p != e.src {
			e.src, e.inode = p, nil
		}
	}
	if e.inode == nil { // the call may have made it, or found it in an under file system
		e.inode = r.inodeAt(e.src)
	}
	r.log.add(&e)
}

// recordBatch writes a line for each path. One that exists and has failed was refused.
func (r recorder) recordBatch(whole event, paths []string, reply any) {
	if !whole.succeeded { // nothing was told of any
		whole.src = paths[0]
		r.log.add(&whole)
		return
	}
	answer, _ := reply.(*pb.GetStatusBatchPResponse)
	failed := make(map[string]bool)
	for _, p := range answer.GetFailedPaths() {
		failed[p] = true
	}
	for _, p := range paths {
		e := whole
		switch e.src, e.inode = p, r.inodeAt(p); {
		case !failed[p] && !failed[path.Clean(p)]:
		case e.inode == nil:
			e.succeeded, e.failure = false, "ENOENT"
		default:
			e.succeeded, e.allowed, e.failure = false, false, "EACCES"
		}
		r.log.add(&e)
	}
}

// recordChanges writes a line for each change of a list that was applied or refused, as if it had been a call.
func (r recorder) recordChanges(whole event, changes []*clusterpb.QueuedChange, state *clusterpb.QueueState) {
	for _, c := range changes {
		e := whole
		if refusal := state.GetRefusal(); refusal != nil && refusal.GetSequence() == c.GetSequence() {
			e.succeeded = false
			e.failure, e.allowed = outcome(syscall.Errno(refusal.GetErrno()))
		} else if c.GetSequence() > state.GetApplied() {
			return
		}
		e.cmd, e.src, e.dst = commandOfChange(c.GetKind()), c.GetAt().GetPath(), cmp.Or(c.GetTo().GetPath(), c.GetTarget())
		e.inode = r.inodeAt(cmp.Or(c.GetTo().GetPath(), e.src))
		r.log.add(&e)
	}
}

func commandOfChange(kind clusterpb.QueuedChange_Kind) string {
	switch kind {
	case clusterpb.QueuedChange_MKDIR:
		return "mkdirs"
	case clusterpb.QueuedChange_SYMLINK:
		return "createSymlink"
	case clusterpb.QueuedChange_ATTRIBUTES:
		return "setAttribute"
	case clusterpb.QueuedChange_RENAME:
		return "rename"
	case clusterpb.QueuedChange_REMOVE:
		return "delete"
	}
	return "publish"
}

// outcome names the error of a call, and says whether the caller was allowed to make it.
func outcome(err error) (failure string, allowed bool) {
	if err == nil {
		return "", true
	}
	err = wire.Status(err)
	if status.Code(err) == codes.Unauthenticated {
		return "UNAUTHENTICATED", false
	}
	errno, _ := errors.AsType[syscall.Errno](wire.FromStatus("", "", err))
	return unix.ErrnoName(errno), errno != syscall.EACCES && errno != syscall.EPERM
}

func authOf(id auth.Identity) string {
	switch {
	case id.Verified():
		return id.Proof.String()
	case id.User != "":
		return auth.SIMPLE.String()
	}
	return auth.NOSASL.String()
}

// command is the name of a method in the log. Those that do the same have one, which is Alluxio's.
func command(method string) string {
	switch name := path.Base(method); name {
	case "GetStatus", "GetStatusBatch", "Find":
		return "getFileInfo"
	case "CreateDirectory", "MakeDirectory":
		return "mkdirs"
	case "Remove":
		return "delete"
	case "RenameFile":
		return "rename"
	case "PublishContent":
		return "publish"
	default:
		return strings.ToLower(name[:1]) + name[1:]
	}
}

// routine says whether a method is what processes call all the time, about no path of a user's choice. It is logged only if it is refused.
// A method that is added later is logged unless it is named here.
func routine(method string) bool {
	switch method {
	case pb.SaslAuthenticationService_Authenticate_FullMethodName,
		pb.ServiceVersionClientService_GetServiceVersion_FullMethodName,
		pb.WorkerManagerMasterClientService_GetWorkerInfoList_FullMethodName,
		pb.WorkerManagerMasterClientService_GetCapacityBytes_FullMethodName,
		pb.WorkerManagerMasterClientService_GetUsedBytes_FullMethodName,
		pb.MetricsMasterClientService_MetricsHeartbeat_FullMethodName,
		pb.MetricsMasterClientService_GetMetrics_FullMethodName,
		clusterpb.Cluster_Status_FullMethodName,
		clusterpb.Cluster_ListWorkers_FullMethodName,
		clusterpb.Certificates_ListRevoked_FullMethodName,
		clusterpb.AccessKeys_FindAccessKey_FullMethodName,
		clusterpb.Files_Session_FullMethodName,
		clusterpb.Files_SendEarly_FullMethodName,
		clusterpb.Locks_KeepLocks_FullMethodName,
		clusterpb.Writes_Reserve_FullMethodName:
		return true
	}
	service, _, _ := strings.Cut(method[1:], "/")
	return service == clusterpb.Workers_ServiceDesc.ServiceName || service == clusterpb.FileSources_ServiceDesc.ServiceName
}

// subject is what a request is about.
type subject struct {
	src, dst  string
	inode     *metastore.Inode          // at src, before the call
	batch     []string                  // instead of src
	changes   []*clusterpb.QueuedChange // likewise
	claimed   auth.Identity             // of a client that logs in
	user, cmd string                    // whom a worker asks for, and what that user wants
}

func subjectOf(req any, names Namespace) (s subject) {
	byNumber := func(number int64) string {
		f, _ := names.File(number)
		return cmp.Or(f.Path, fmt.Sprint("#", number))
	}
	switch r := req.(type) {
	case *pb.SaslMessage:
		if parts := strings.SplitN(string(r.GetMessage()), "\x00", 3); len(parts) == 3 { // the last is a password
			s.claimed = auth.Identity{User: cmp.Or(parts[0], parts[1]), By: parts[1]}
		}
		return s
	case *pb.GetStatusBatchPRequest:
		return subject{batch: r.GetPaths()}
	case *clusterpb.ChangeList:
		return subject{changes: r.GetChanges()}
	case *clusterpb.CopyStoredRequest:
		return subject{src: byNumber(r.GetOriginal()), dst: cmp.Or(r.GetPath(), byNumber(r.GetNumber()))}
	case *clusterpb.LinkRequest:
		return subject{src: byNumber(r.GetNumber()), dst: r.GetPath()}
	case *clusterpb.RevokeCertificatesRequest:
		return subject{dst: pki.StoredName(r.GetRole(), r.GetUser()).String()}
	case *clusterpb.JoinWithTokenRequest:
		token, _ := pki.ParseToken(r.GetToken()) // what is none names no role
		return subject{dst: token.NameFor(r.GetHost(), pki.Role(r.GetRole())).String()}
	case *clusterpb.IssueAccessKeyRequest:
		return subject{dst: r.GetKey().GetUser() + "/" + r.GetKey().GetId()}
	case *clusterpb.AccessKeyRequest:
		return subject{dst: r.GetId()}
	case *clusterpb.BackupRequest:
		return subject{dst: r.GetDirectory()}
	case interface{ GetPath() string }:
		s.src = r.GetPath()
	case interface{ GetGoosefsPath() string }:
		s.src = r.GetGoosefsPath()
	case interface{ GetLink() string }:
		s.src = r.GetLink()
	case interface{ GetNamespace() string }:
		s.src = "/" + r.GetNamespace()
	case interface{ GetNumber() int64 }:
		s.src = byNumber(r.GetNumber())
	case interface{ GetFileId() int64 }:
		_, p, _ := names.Get(r.GetFileId())
		s.src = cmp.Or(p, fmt.Sprint("#", r.GetFileId()))
	}
	switch r := req.(type) {
	case *clusterpb.CheckFileRequest:
		if s.user, s.cmd = r.GetUser(), "readFile"; r.GetWrite() {
			s.cmd = "writeFile"
		}
	case interface{ GetDstPath() string }:
		s.dst = r.GetDstPath()
	case *clusterpb.StartCopyRequest:
		s.dst = r.GetTarget()
	case *pb.CreateSymlinkPRequest:
		s.dst = r.GetOptions().GetTarget()
	case interface{ GetUfsPath() string }:
		s.dst = masked(r.GetUfsPath())
	case interface{ GetUfsUri() string }:
		s.dst = masked(r.GetUfsUri())
	case interface{ GetAddress() string }:
		s.dst = r.GetAddress()
	}
	return s
}

// masked is a URI without user, password and query. It may be one that no mount accepts.
func masked(uri string) string {
	if strings.HasPrefix(uri, "/") {
		return uri
	}
	return web.Mask(secrets.MaskURI(uri))
}

// publishedAt is where a file is after it was published. A request may name its directory by an id, which goes before its path.
func publishedAt(reply any) string {
	if r, ok := reply.(*clusterpb.PublishedFile); ok {
		return r.GetInfo().GetPath()
	}
	return ""
}
