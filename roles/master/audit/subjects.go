package audit

import (
	"cmp"
	"fmt"
	"strings"

	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/ufs/web"
)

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
