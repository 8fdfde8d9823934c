package auth

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// namesOfHost is how many users' shares the unverified callers of a host have together: they can take any number of names.
const namesOfHost = 4

// An account is whose calls are counted together.
type account struct {
	user     string
	verified bool     // a stranger who takes the name does not use up the share of the real user
	everyone bool     // of the host who is not verified; user is empty
	worker   bool     // see [AsWorker]
	host     hostLoad // zero: all hosts
}

// hostLoad is where a call comes from.
type hostLoad struct {
	ip   netip.Addr
	name string // on other networks than IP
}

func (h hostLoad) String() string {
	if h.ip.IsValid() {
		return h.ip.String()
	}
	return cmp.Or(h.name, "this host")
}

func hostOf(ctx context.Context) hostLoad {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return hostLoad{}
	}
	if tcp, ok := p.Addr.(*net.TCPAddr); ok {
		return hostLoad{ip: tcp.AddrPort().Addr().Unmap()}
	}
	if at, err := netip.ParseAddrPort(p.Addr.String()); err == nil {
		return hostLoad{ip: at.Addr().Unmap()}
	}
	if p.Addr.Network() == "unix" { // callers choose these names
		return hostLoad{}
	}
	return hostLoad{name: p.Addr.String()}
}

// workerAgent begins the user agent of a worker's connections.
const workerAgent = "goosefs-worker"

// AsWorker has the calls of a connection counted apart from other calls of the same user. Without certificates a worker may run as
// the same user as its clients, and their reads wait for those that it makes for them. Who claims this falsely gets one more share.
func AsWorker() grpc.DialOption { return grpc.WithUserAgent(workerAgent) }

// WorkerHeader is the same for calls that go past gRPC's transport.
func WorkerHeader() metadata.MD { return metadata.Pairs("user-agent", workerAgent) }

func ofWorker(ctx context.Context) bool {
	agent := metadata.ValueFromIncomingContext(ctx, "user-agent")
	return len(agent) > 0 && strings.HasPrefix(agent[0], workerAgent)
}

// limitedAccountOf is the caller's own account. Sessions are counted by host, because a user's number of them grows with the hosts.
func limitedAccountOf(ctx context.Context, id Identity, k kind) account {
	a := account{user: cmp.Or(id.User, id.Peer), verified: id.Verified(), worker: id.Proof != ByCertificate && ofWorker(ctx)}
	if !a.verified || k == sessionLoad {
		a.host = hostOf(ctx)
	}
	return a
}

func (a account) String() string {
	switch {
	case a.everyone:
		return fmt.Sprintf("the unverified users on %s", a.host)
	case a.worker:
		a.worker = false
		return "the workers of " + a.String()
	case a.user == "":
		return fmt.Sprintf("the callers without a name on %s", a.host)
	case a.host == hostLoad{}:
		return fmt.Sprintf("user %.64q", a.user)
	}
	return fmt.Sprintf("user %.64q on %s", a.user, a.host)
}

// kindOf classifies a method by its full name. What other calls wait for, or what keeps a lease, is part of a session. So is what
// workers ask of the masters for their clients.
func kindOf(method string, stream bool) kind {
	switch method {
	case pb.BlockWorker_WriteBlock_FullMethodName:
		return write
	case pb.SaslAuthenticationService_Authenticate_FullMethodName,
		pb.ServiceVersionClientService_GetServiceVersion_FullMethodName,
		clusterpb.Access_CheckFile_FullMethodName,
		clusterpb.AccessKeys_FindAccessKey_FullMethodName,
		clusterpb.Cluster_Status_FullMethodName,
		clusterpb.Cluster_ListWorkers_FullMethodName,
		clusterpb.Files_Session_FullMethodName,
		clusterpb.Files_Layout_FullMethodName,
		clusterpb.FileSources_FindSources_FullMethodName,
		clusterpb.Locks_KeepLocks_FullMethodName:
		return sessionLoad
	}
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	switch {
	case service == clusterpb.Workers_ServiceDesc.ServiceName:
		return sessionLoad
	case stream:
		return read
	}
	return call
}
