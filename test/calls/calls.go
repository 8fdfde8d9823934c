// Package calls lists every RPC with those who may make it, and makes it. Tests try each one as each of their callers, and fail for an RPC that
// is not in the table.
package calls

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/test/wait"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Call is an RPC.
type Call struct {
	For    Who
	method protoreflect.MethodDescriptor
}

// String is the name of the service and the method.
func (c Call) String() string { return fmt.Sprint(c.method.Parent().Name(), ".", c.method.Name()) }

// All returns the calls in the protos of GooseFS and of the cluster. The test fails unless the table has exactly those.
func All(t testing.TB) (all []Call) {
	t.Helper()
	listed := make(map[string]Who)
	for _, r := range table() {
		for name := range strings.FieldsSeq(r.calls) {
			listed[r.service+"."+name] = r.who
		}
	}
	for f := range protoregistry.GlobalFiles.RangeFiles {
		if !strings.Contains(string(f.Package()), "goosefs") {
			continue
		}
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				c := Call{method: methods.Get(j)}
				if c.For = listed[c.String()]; c.For == "" {
					t.Errorf("%s is not listed: say in test/calls/table.go who may call it", c)
					continue
				}
				delete(listed, c.String())
				all = append(all, c)
			}
		}
	}
	if len(listed) > 0 {
		t.Errorf("test/calls/table.go lists calls that do not exist: %v", listed)
	}
	slices.SortFunc(all, func(a, b Call) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// Target is what the requests name: all of it is alice's alone.
type Target struct {
	Dir        string // requests name x and y in it
	File       string // exists
	ID, Number int64  // of a file
}

// request names something of the target, if the call can name anything.
func (c Call) request(to Target) proto.Message {
	block := wire.BlockID(to.ID, 0)
	switch c.method.Name() {
	case "authenticate":
		return &pb.SaslMessage{
			MessageType: pb.SaslMessageType_CHALLENGE.Enum(), AuthenticationScheme: pb.ChannelAuthenticationScheme_SIMPLE.Enum(),
			Message: []byte("\x00root\x00"), ClientId: new(fmt.Sprint(auth.NewKey().ID)),
		}
	case "WriteBlock":
		return &pb.WriteRequest{Value: &pb.WriteRequest_Command{Command: &pb.WriteRequestCommand{Id: &block}}}
	case "GetStatusBatch":
		return &pb.GetStatusBatchPRequest{Paths: []string{to.File}}
	case "RemoveBlocks":
		return &pb.RemoveBlocksPRequest{BlockIds: []int64{wire.BlockID(to.ID, 5)}}
	case "CheckFile":
		return &clusterpb.CheckFileRequest{FileId: to.ID, User: "alice"}
	case "Backlog":
		return &clusterpb.BacklogRequest{Most: 1}
	}
	req, x, y := dynamicpb.NewMessage(c.method.Input()), to.Dir+"/x", to.Dir+"/y"
	for name, value := range map[protoreflect.Name]any{
		"path": x, "link": x, "dstPath": y, "target": y, "ufsPath": "/no/such/folder", "block_id": block, "file_id": to.ID, "number": to.Number,
	} {
		if f := c.method.Input().Fields().ByName(name); f != nil && !f.IsList() && fmt.Sprintf("%T", value) == f.Kind().String() {
			req.Set(f, protoreflect.ValueOf(value))
		}
	}
	fillRequired(req)
	return req
}

func fillRequired(m protoreflect.Message) {
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		switch f := fields.Get(i); {
		case f.Cardinality() != protoreflect.Required || m.Has(f):
		case f.Message() != nil:
			fillRequired(m.Mutable(f).Message())
		default:
			m.Set(f, m.NewField(f))
		}
	}
}

// Try makes the call, and returns the bytes of its first answer.
func (c Call) Try(ctx context.Context, conn *grpc.ClientConn, to Target) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Limit)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, fmt.Sprintf("/%s/%s", c.method.Parent().FullName(), c.method.Name()))
	if err != nil {
		return nil, err
	}
	stream.SendMsg(c.request(to)) // if it fails, RecvMsg says why
	stream.CloseSend()
	var reply emptypb.Empty
	if err = stream.RecvMsg(&reply); err == io.EOF {
		return nil, nil
	}
	answer := reply.ProtoReflect().GetUnknown()
	if batch := new(pb.GetStatusBatchPResponse); err == nil && c.method.Name() == "GetStatusBatch" && proto.Unmarshal(answer, batch) == nil && len(batch.GetFileInfos()) == 0 {
		return answer, status.Error(codes.PermissionDenied, "Permission denied: the path is left out")
	}
	return answer, err
}

// Who is the callers that a call admits.
type Who string

// Each includes those who run the cluster, unless it says otherwise.
const (
	Public     Who = "all who connect"
	Anybody    Who = "admitted callers" // also without a session
	Users      Who = "users"
	Verified   Who = "verified users"
	Certified  Who = "callers with a certificate"
	Owners     Who = "users with the file's permission"                // without permissions: Users
	Creators   Who = "users with the file's permission, but no worker" // without permissions: Superusers
	Trusted    Who = "superusers and workers"
	Superusers Who = "superusers"
	Workers    Who = "workers"
	Masters    Who = "masters"
	Invited    Who = "callers with a token"                           // from any network
	Listed     Who = "masters that meet in a cluster without a token" // by their address
	NotServed  Who = "nobody"
)

// row has calls of one service, separated by spaces.
type row struct {
	service string
	who     Who
	calls   string
}

func table() []row {
	return []row{
		{"SaslAuthenticationService", Anybody, "authenticate"},
		{"ServiceVersionClientService", Public, "getServiceVersion"},
		{"FileSystemMasterClientService", Users, `GetMountPoint GetMountTable GetSyncPathList GetStateLockHolders ListNamespace StatNamespace
			checkPersistenceDone countFailedPersistence`},
		{"FileSystemMasterClientService", Owners, `CheckAccess CheckConsistency CommitLocation CompleteFile CreateDirectory CreateFile Free GetStatus
			GetStatusBatch ListStatus Remove Rename ScheduleAsyncPersistence SetAcl SetAttribute RemoveBlocks CreateSymlink GetLinkTarget`},
		{"FileSystemMasterClientService", Superusers, `GetFilePath Mount ReverseResolve StartSync StopSync Unmount UpdateMount UpdateUfsMode CreateNamespace
			UpdateNamespace DeleteNamespace SetNamespaceAttribute GetDelegationToken RenewDelegationToken CancelDelegationToken
			retryFailedPersistence listFailedPersistence`},
		{"FileSystemMasterWorkerService", NotServed, "FileSystemHeartbeat GetFileInfo GetPersistenceStateBatch GetUfsInfo"},
		{"FileSystemMasterJobService", NotServed, "GetFileInfo GetUfsInfo"},
		{"WorkerManagerMasterWorkerService", NotServed, "BlockHeartbeat GetWorkerId RegisterWorker BlockApplyRate"},
		{"MetricsMasterClientService", Users, "MetricsHeartbeat GetMetrics"},
		{"MetricsMasterClientService", Superusers, "ClearMetrics"},
		{"WorkerManagerMasterClientService", Anybody, "GetWorkerInfoList"},
		{"WorkerManagerMasterClientService", Users, `GetWorkerManagerMasterInfo GetCapacityBytes GetUsedBytes GetWorkerReport GetWorkerLostStorage
			GetClusterRateLimit GetMigrationProgress`},
		{"WorkerManagerMasterClientService", Superusers, `ManageWorker UpdateClusterRateLimit BlockApplyRate StartMigration PauseMigration CancelMigration
			ActivateWarmingUpWorkers`},
		{"BlockWorker", Users, "CheckBlocks CreateLocalBlock AvoidBlockDeadLock"},
		{"BlockWorker", Owners, "ReadBlock WriteBlock OpenLocalBlock AsyncCache SyncCache"},
		{"BlockWorker", Superusers, "RemoveBlock MoveBlock FreeWorker ClearMetrics MigrateBlock"},
		{"Access", Workers, "CheckFile"},
		{"AccessKeys", Superusers, "IssueAccessKey ListAccessKeys RevokeAccessKey"},
		{"AccessKeys", Workers, "FindAccessKey"},
		{"Admin", Superusers, "ChangeQuorum Checkpoint Backup SendBackup LostFiles Decommission Recover"},
		{"Certificates", Invited, "Join"},
		{"Certificates", Certified, "Renew ListRevoked"},
		{"Certificates", Masters, "Revoke"},
		{"Cluster", Users, "Status ListWorkers Sources"},
		{"Cluster", Owners, "Persistence LoadTree"},
		{"Console", Verified, "Login"},
		{"Console", Owners, "ListPage"},
		{"Console", Superusers, "ListSessions"},
		{"Feed", Owners, "WatchChanges"},
		{"FileSources", Workers, "FindSources"},
		{"Files", Users, "Session"},
		{"Files", Owners, "Find Patch BeginEarly SendEarly AbortEarly Link Layout CopyStored"},
		{"Jobs", Users, "GetJob ListJobs CancelJob"},
		{"Jobs", Owners, "StartLoad StartCopy StartPersist"},
		{"Locks", Users, "KeepLocks"},
		{"Locks", Owners, "SetLock"},
		{"Membership", Superusers, "Rejoin"},
		{"Objects", Owners, `CheckObject PutObject MarkDirectory DeleteObject ListObjects StartMultipart PlacePart AddPart ListParts AbortMultipart
			ListMultiparts`},
		{"Descriptions", Owners, "DescribeObject TagObject"},
		{"Paths", Users, "ListSettings"},
		{"Paths", Owners, "ChangeSettings GetQuota"},
		{"Peers", Workers, "ChoosePeer TakeBlock"},
		{"Prefetch", Users, "PrefetchFiles NoteUses"},
		{"Hosts", Verified, "Identify"},
		{"Hosts", Masters, "Owner"},
		{"Meeting", Listed, "Ask Confirm"},
		{"Hints", Owners, "Hint"},
		{"Probe", Users, "Ping"},
		{"Failovers", Users, "NoteFailover"},
		{"Failovers", Owners, "CheckSource"},
		{"Health", Users, "CheckHealth"},
		{"Health", Workers, "ReportProxy"},
		{"Process", Users, "Describe HotFiles CheckPorts"},
		{"Process", Superusers, "SetLogLevel"},
		{"Queues", Users, "Submit"}, // each of its changes is checked
		{"Raft", Masters, "Messages Snapshot Meet"},
		{"SnapshotChecks", Owners, "FindOmitted"},
		{"Snapshots", Creators, "CreateSnapshot"},
		{"Snapshots", Superusers, "ExportSnapshot VerifySnapshot RestoreFile"},
		{"Standby", Masters, "Vouch ForwardEvents"},
		{"Workers", Workers, "Report Source Destination Persisted ConfirmPut Loaded Whereabouts"},
		{"Writeback", Trusted, "Backlog"},
		{"Writeback", Owners, "CheckWrites"},
		{"Writeback", Superusers, "Resolve DiscardMount"},
		{"Writes", Users, "Reserve"},
		{"Writes", Owners, "Publish PublishContent MakeDirectory RenameFile"},
	}
}

// Port is a server of RPCs.
type Port int

// The ports of masters and workers.
const (
	MasterPort Port = iota
	JournalPort
	WorkerPort
)

// Ports are those at which a call does its work.
func (c Call) Ports() []Port {
	switch c.method.Parent().Name() {
	case "Raft", "Standby", "Meeting":
		return []Port{JournalPort}
	case "BlockWorker", "Peers", "Prefetch", "Hints", "Probe", "Failovers":
		return []Port{WorkerPort}
	case "Process", "SaslAuthenticationService":
		return []Port{MasterPort, WorkerPort}
	}
	return []Port{MasterPort}
}
