package wiretest

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/client"
	"goosefs/internal/pki"
	"goosefs/internal/pki/pkitest"
	"goosefs/roles/rolestest"
	"goosefs/ufs/frozen"
	"goosefs/wire"
	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// The callers, by one letter each:
//
//	n  no identity                          b  bob's certificate, who says that he is the superuser
//	u  unverified, as the superuser         a  the certificate of alice, who owns the files
//	v  unverified, as alice                 w  a worker's
//	o  unverified, from another network     s  the superuser's
//	e, r, f  a master's that is expired,    m  a master's
//	         revoked, of another authority
//
// And which of them a call admits.
const (
	everyCaller = "nuvobawsmerf"

	anybody    = "nuvbawsm"
	users      = "uvbawsm"
	certified  = "bawsm"
	owners     = "vawsm" // without permissions: users
	creators   = "vasm"  // without permissions: superusers
	trusted    = "wsm"
	superusers = "sm"
	workers    = "wm"
	masters    = "m"
	notServed  = "-"
)

// admitted has an entry for each call of each service.
func admitted() map[string]string {
	all := make(map[string]string)
	for _, row := range [][3]string{
		{"SaslAuthenticationService", anybody, "authenticate"},
		{"ServiceVersionClientService", anybody, "getServiceVersion"},
		{"FileSystemMasterClientService", users, `GetMountPoint GetMountTable GetSyncPathList GetStateLockHolders ListNamespace StatNamespace
			checkPersistenceDone countFailedPersistence`},
		{"FileSystemMasterClientService", owners, `CheckAccess CheckConsistency CommitLocation CompleteFile CreateDirectory CreateFile Free GetStatus
			GetStatusBatch ListStatus Remove Rename ScheduleAsyncPersistence SetAcl SetAttribute RemoveBlocks CreateSymlink GetLinkTarget`},
		{"FileSystemMasterClientService", superusers, `GetFilePath Mount ReverseResolve StartSync StopSync Unmount UpdateMount UpdateUfsMode CreateNamespace
			UpdateNamespace DeleteNamespace SetNamespaceAttribute GetDelegationToken RenewDelegationToken CancelDelegationToken
			retryFailedPersistence listFailedPersistence`},
		{"FileSystemMasterWorkerService", notServed, "FileSystemHeartbeat GetFileInfo GetPersistenceStateBatch GetUfsInfo"},
		{"FileSystemMasterJobService", notServed, "GetFileInfo GetUfsInfo"},
		{"WorkerManagerMasterWorkerService", notServed, "BlockHeartbeat GetWorkerId RegisterWorker BlockApplyRate"},
		{"MetricsMasterClientService", users, "MetricsHeartbeat GetMetrics"},
		{"MetricsMasterClientService", superusers, "ClearMetrics"},
		{"WorkerManagerMasterClientService", anybody, "GetWorkerInfoList"},
		{"WorkerManagerMasterClientService", users, `GetWorkerManagerMasterInfo GetCapacityBytes GetUsedBytes GetWorkerReport GetWorkerLostStorage
			GetClusterRateLimit GetMigrationProgress`},
		{"WorkerManagerMasterClientService", superusers, `ManageWorker UpdateClusterRateLimit BlockApplyRate StartMigration PauseMigration CancelMigration
			ActivateWarmingUpWorkers`},
		{"BlockWorker", users, "CheckBlocks CreateLocalBlock AvoidBlockDeadLock"},
		{"BlockWorker", owners, "ReadBlock WriteBlock OpenLocalBlock AsyncCache SyncCache"},
		{"BlockWorker", superusers, "RemoveBlock MoveBlock FreeWorker ClearMetrics MigrateBlock"},
		{"Access", workers, "CheckFile"},
		{"AccessKeys", superusers, "IssueAccessKey ListAccessKeys RevokeAccessKey"},
		{"AccessKeys", workers, "FindAccessKey"},
		{"Admin", superusers, "ChangeQuorum Checkpoint Backup SendBackup LostFiles Decommission Recover"},
		{"Certificates", certified, "Join Renew ListRevoked"}, // a plain connection gets no certificate
		{"Certificates", masters, "Revoke"},
		{"Cluster", users, "Status ListWorkers Sources"},
		{"Cluster", owners, "Persistence LoadTree"},
		{"Console", certified, "Login"},
		{"Console", owners, "ListPage"},
		{"Console", superusers, "ListSessions"},
		{"Feed", owners, "WatchChanges"},
		{"FileSources", workers, "FindSources"},
		{"Files", users, "Session"},
		{"Files", owners, "Find Patch BeginEarly SendEarly AbortEarly Link Layout CopyStored"},
		{"Jobs", users, "GetJob ListJobs CancelJob"},
		{"Jobs", owners, "StartLoad StartCopy StartPersist"},
		{"Locks", users, "KeepLocks"},
		{"Locks", owners, "SetLock"},
		{"Membership", superusers, "Rejoin"},
		{"Objects", owners, `CheckObject PutObject MarkDirectory DeleteObject ListObjects StartMultipart PlacePart AddPart ListParts AbortMultipart
			ListMultiparts`},
		{"Descriptions", owners, "DescribeObject TagObject"},
		{"Paths", users, "ListSettings"},
		{"Paths", owners, "ChangeSettings GetQuota"},
		{"Peers", workers, "ChoosePeer TakeBlock"},
		{"Prefetch", users, "PrefetchFiles NoteUses"},
		{"Hosts", certified, "Identify"},
		{"Hosts", masters, "Owner"},
		{"Meeting", notServed, "Ask Confirm"}, // in a cluster with a token
		{"Hints", owners, "Hint"},
		{"Probe", users, "Ping"},
		{"Failovers", users, "NoteFailover"},
		{"Failovers", owners, "CheckSource"},
		{"Health", users, "CheckHealth"},
		{"Health", workers, "ReportProxy"},
		{"Process", users, "Describe HotFiles CheckPorts"},
		{"Process", superusers, "SetLogLevel"},
		{"Queues", users, "Submit"}, // each of its changes is checked
		{"Raft", masters, "Messages Snapshot Meet"},
		{"SnapshotChecks", owners, "FindOmitted"},
		{"Snapshots", creators, "CreateSnapshot"},
		{"Snapshots", superusers, "ExportSnapshot VerifySnapshot RestoreFile"},
		{"Standby", masters, "Vouch ForwardEvents"},
		{"Workers", workers, "Report Source Destination Persisted ConfirmPut Loaded Whereabouts"},
		{"Writeback", trusted, "Backlog"},
		{"Writeback", owners, "CheckWrites"},
		{"Writeback", superusers, "Resolve DiscardMount"},
		{"Writes", users, "Reserve"},
		{"Writes", owners, "Publish PublishContent MakeDirectory RenameFile"},
	} {
		for _, name := range strings.Fields(row[2]) {
			all[row[0]+"."+name] = row[1]
		}
	}
	return all
}

// serversOf are the addresses of a pair that have a service.
func serversOf(service protoreflect.Name) []int {
	switch service {
	case "Raft", "Standby", "Meeting":
		return []int{1}
	case "BlockWorker", "Peers", "Prefetch", "Hints", "Probe", "Failovers":
		return []int{2}
	case "Process", "SaslAuthenticationService":
		return []int{0, 2}
	}
	return []int{0}
}

// everyCall is all that the protos of GooseFS and of the cluster have.
func everyCall() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			for j, methods := 0, f.Services().Get(i).Methods(); j < methods.Len() && strings.Contains(string(f.Package()), "goosefs"); j++ {
				all = append(all, methods.Get(j))
			}
		}
		return true
	})
	slices.SortFunc(all, func(a, b protoreflect.MethodDescriptor) int {
		return strings.Compare(string(a.FullName()), string(b.FullName()))
	})
	return all
}

// secured is a pair that requires certificates, and takes unverified callers from 10.1.0.0/16. /alice is alice's alone.
type secured struct {
	*pair
	memory       *wire.Memory
	authority    pkitest.Authority
	admin, alice *client.FS
	file         client.Info // /alice/f
}

func (s *secured) with(host string, folder *pki.Folder) wire.Network {
	return wire.NewTLS(s.memory.Host(host), folder, wire.Required, nil)
}

func (s *secured) as(role pki.Role, user string) wire.Network {
	return s.with(user, s.authority.Folder(role, user))
}

func newSecured(t *testing.T, permissions bool) *secured {
	s := &secured{memory: wire.NewMemory(), authority: pkitest.New(t)}
	s.pair = &pair{
		masterNet: s.with("server", s.authority.Folder(pki.Master, "server")), workerNet: s.with("server", s.authority.Folder(pki.Worker, "server")),
		host: "server", ports: [3]int{9200, 9202, 9203}, permissions: permissions,
		auth: auth.Options{Networks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}},
	}
	s.start(t)
	s.admin, s.alice = s.client(t, s.as(pki.Client, superuser), superuser), s.client(t, s.as(pki.Client, "alice"), "alice")
	must(t, s.admin.Chmod(t.Context(), "/", 0o777))
	must(t, s.alice.Mkdir(t.Context(), "/alice", client.MkdirOptions{Mode: 0o700}))
	must(t, store(t, s.alice, "/alice/f", "alice's", client.CreateOptions{}))
	s.file = statOf(t, s.admin, "/alice/f")
	return s
}

// callers connects each of them to each server.
func (s *secured) callers(t *testing.T) map[rune][3]*grpc.ClientConn {
	revoked := s.with("r", pkitest.Folder(t, s.authority.Files(pki.Master, "revoked", time.Hour)))
	foreign := pkitest.New(t).Files(pki.Master, "foreign", 0)
	delete(foreign, "ca.key")
	foreign["ca.crt"] = s.authority.Files(pki.Master, "any", 0)["ca.crt"] // it trusts the servers
	all := make(map[rune][3]*grpc.ClientConn)
	for letter, c := range map[rune]struct {
		network wire.Network
		claim   string
	}{
		'n': {s.memory.Host("10.1.0.1"), ""}, 'u': {s.memory.Host("10.1.0.2"), superuser}, 'v': {s.memory.Host("10.1.0.3"), "alice"},
		'o': {s.memory.Host("10.2.0.1"), "alice"}, 'b': {s.as(pki.Client, "bob"), superuser}, 'a': {s.as(pki.Client, "alice"), "alice"},
		'w': {s.as(pki.Worker, "w"), superuser}, 's': {s.as(pki.Client, superuser), superuser}, 'm': {s.as(pki.Master, "m"), superuser},
		'e': {s.with("e", pkitest.Folder(t, s.authority.Files(pki.Master, "expired", pki.Life+time.Hour))), superuser},
		'r': {revoked, superuser}, 'f': {s.with("f", pkitest.Folder(t, foreign)), superuser},
	} {
		var conns [3]*grpc.ClientConn
		for i := range conns {
			login := auth.Login{Scheme: auth.SIMPLE, User: c.claim}
			if c.claim == "" {
				login.Scheme = auth.NOSASL
			}
			conn, err := login.Dial(c.network, s.address(i))
			must(t, err)
			t.Cleanup(func() { conn.Close() })
			conns[i] = conn
		}
		all[letter] = conns
	}
	describe := func(server int) error {
		return second(clusterpb.NewProcessClient(all['r'][server]).HotFiles(t.Context(), &clusterpb.HotFilesRequest{}))
	}
	must(t, describe(0))
	must(t, describe(2))
	reply, err := clusterpb.NewCertificatesClient(all['m'][0]).Revoke(t.Context(), &clusterpb.RevokeCertificatesRequest{Role: "master", User: "revoked"})
	must(t, err)
	list, err := pki.ParseRevoked(reply.GetList())
	must(t, err)
	s.workerNet.(*wire.TLS).Revoke(list) // as a worker's process does
	for end := time.Now().Add(rolestest.Patience); describe(0) == nil || describe(2) == nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("a revoked certificate keeps its connections")
		}
	}
	return all
}

// request is a message for a call that names something of alice's, if it can name anything.
func (s *secured) request(m protoreflect.MethodDescriptor) proto.Message {
	block := wire.BlockID(s.file.ID, 0)
	switch m.Name() {
	case "authenticate":
		return &pb.SaslMessage{
			MessageType: pb.SaslMessageType_CHALLENGE.Enum(), AuthenticationScheme: pb.ChannelAuthenticationScheme_SIMPLE.Enum(),
			Message: []byte("\x00alice\x00"), ClientId: new(fmt.Sprint(auth.NewKey().ID)),
		}
	case "WriteBlock":
		return begin(&pb.WriteRequestCommand{Id: &block})
	case "GetStatusBatch":
		return &pb.GetStatusBatchPRequest{Paths: []string{s.file.Path}}
	case "RemoveBlocks":
		return &pb.RemoveBlocksPRequest{BlockIds: []int64{wire.BlockID(s.file.ID, 5)}}
	case "CheckFile":
		return &clusterpb.CheckFileRequest{FileId: s.file.ID, User: "alice"}
	case "Backlog":
		return &clusterpb.BacklogRequest{Most: 1}
	}
	req := dynamicpb.NewMessage(m.Input())
	for name, value := range map[protoreflect.Name]any{
		"path": "/alice/x", "link": "/alice/x", "dstPath": "/alice/y", "target": "/alice/y", "ufsPath": "/no/such/folder",
		"block_id": block, "file_id": s.file.ID, "number": s.file.FileNumber(),
	} {
		if f := m.Input().Fields().ByName(name); f != nil && !f.IsList() && fmt.Sprintf("%T", value) == f.Kind().String() {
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

// try makes a call, and returns with its first answer.
func try(ctx context.Context, conn *grpc.ClientConn, m protoreflect.MethodDescriptor, req proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, rolestest.Patience)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()), grpc.ForceCodecV2(raw{}))
	if err != nil {
		return err
	}
	b, err := proto.Marshal(req)
	if err != nil {
		return status.Error(codes.DataLoss, err.Error())
	}
	stream.SendMsg(&b) // if it fails, RecvMsg says why
	stream.CloseSend()
	if err = stream.RecvMsg(&b); err == io.EOF {
		return nil
	}
	if batch := new(pb.GetStatusBatchPResponse); err == nil && m.Name() == "GetStatusBatch" && proto.Unmarshal(b, batch) == nil && len(batch.GetFileInfos()) == 0 {
		return status.Error(codes.PermissionDenied, "Permission denied: the path is left out")
	}
	return err
}

// refusal says whether a call ended because of who made it.
func refusal(caller rune, err error) bool {
	s := status.Convert(err)
	switch s.Code() {
	case codes.Unauthenticated:
		return true
	case codes.PermissionDenied: // handlers have the code for other things, too
		return slices.ContainsFunc([]string{"denied", "needs TLS", "needs a"}, func(words string) bool { return strings.Contains(s.Message(), words) })
	case codes.Unavailable:
		return strings.ContainsRune("erf", caller) || strings.Contains(s.Message(), "cannot authenticate") // there is no connection, or no session
	}
	return false
}

func TestEveryCallAsEveryCaller(t *testing.T) {
	for _, permissions := range []bool{true, false} {
		t.Run(fmt.Sprint("permissions=", permissions), func(t *testing.T) {
			s, entries := newSecured(t, permissions), admitted()
			callers := s.callers(t)
			for _, m := range everyCall() {
				name := fmt.Sprint(m.Parent().Name(), ".", m.Name())
				want, has := entries[name]
				if delete(entries, name); !has {
					t.Errorf("%s has no entry: say in admitted who may call it", name)
					continue
				}
				if want == owners && !permissions {
					want = users
				} else if want == creators && !permissions {
					want = superusers
				}
				for _, server := range serversOf(m.Parent().Name()) {
					for _, caller := range everyCaller {
						err := try(t.Context(), callers[caller][server], m, s.request(m))
						switch code := status.Code(err); {
						case code == codes.DataLoss || code == codes.DeadlineExceeded || code == codes.Internal:
							t.Errorf("%s by %c decides nothing: %v", name, caller, err)
						case want == notServed && code == codes.Unimplemented:
						case refusal(caller, err) == strings.ContainsRune(want, caller):
							t.Errorf("%s at %s is for %q, and %c gets: %v", name, s.address(server), want, caller, err)
						}
					}
				}
			}
			if len(entries) > 0 {
				t.Errorf("entries without a call: %v", entries)
			}
		})
	}
}

// A host that joins has no certificate yet, and need not be in a network for unverified callers.
func TestJoinIsForAnyNetwork(t *testing.T) {
	s := newSecured(t, true)
	conn, err := wire.Dial(s.with("10.2.0.1", pkitest.Folder(t, pki.Files{"ca.crt": s.authority.Files(pki.Client, "any", 0)["ca.crt"]})), s.address(0))
	must(t, err)
	defer conn.Close()
	_, err = clusterpb.NewCertificatesClient(conn).Join(t.Context(), &clusterpb.JoinWithTokenRequest{Token: "none"})
	want(t, "Join", err, codes.PermissionDenied, "token")
	_, err = pb.NewServiceVersionClientServiceClient(conn).GetServiceVersion(t.Context(), &pb.GetServiceVersionPRequest{})
	want(t, "another call", err, codes.Unauthenticated, "admits only its own hosts")
}

func TestCachedFileOpensWithoutAskingTheMaster(t *testing.T) {
	s := newSecured(t, true)
	for _, name := range []string{"/alice/g", "/alice/h", "/alice/i"} {
		must(t, store(t, s.alice, name, name, client.CreateOptions{}))
	}
	granted, plain := statOf(t, s.alice, "/alice/g"), statOf(t, s.admin, "/alice/h")
	batch, _, err := s.alice.StatBatch(t.Context(), []string{"/alice/i"}, client.StatOptions{})
	must(t, err)
	must(t, s.alice.Chmod(t.Context(), "/alice", 0)) // if the worker asked now, it would hear no
	for reader, infos := range map[*client.FS][]client.Info{s.alice: {granted, batch[0]}, s.client(t, s.as(pki.Client, "root"), "root"): {plain}} {
		for _, info := range infos {
			if got, err := readInfo(t, reader, info); got != info.Path || err != nil {
				t.Errorf("%s: %q, %v", info.Path, got, err)
			}
		}
	}
	denied(t, "without one", second(readInfo(t, s.alice, plain)))
	denied(t, "with another user's", second(readInfo(t, s.client(t, s.as(pki.Client, "bob"), "alice"), granted)))
}

func TestUnverifiedUserReadsAndWrites(t *testing.T) {
	s := newSecured(t, true)
	must(t, s.admin.Mount(t.Context(), "/m", t.TempDir(), client.MountOptions{Options: map[string]string{"fs.s3a.access.key": "marker"}}))
	must(t, s.admin.Chmod(t.Context(), "/m", 0o777))
	guest := s.client(t, s.memory.Host("10.1.0.9"), "root")
	for _, kind := range []client.WriteType{client.MustCache, client.CacheThrough} {
		path := fmt.Sprint("/m/", int(kind))
		must(t, store(t, guest, path, path, client.CreateOptions{Type: kind}))
		if got, err := readPath(t, guest, path); got != path || err != nil || statOf(t, guest, path).Owner != auth.Nobody {
			t.Errorf("read %q, %v, of %s", got, err, statOf(t, guest, path).Owner)
		}
	}
	if mounts, err := guest.Mounts(t.Context()); err != nil || strings.Contains(fmt.Sprint(mounts), "s3a") {
		t.Errorf("%v, %v", mounts, err)
	}
}

func TestFilesThatAreWrittenAreTheirWriters(t *testing.T) {
	s, ctx := newSecured(t, true), t.Context()
	bob := s.client(t, s.as(pki.Client, "bob"), "bob")
	fill := func(f *client.FS, info client.Info, kind client.WriteType) error {
		w := f.Fill(ctx, info, kind)
		if _, err := io.WriteString(w, "new"); err != nil {
			w.Cancel()
			return err
		}
		return w.Finish()
	}
	must(t, s.admin.Mount(ctx, "/m", t.TempDir(), client.MountOptions{}))
	must(t, s.admin.Chmod(ctx, "/m", 0o777))
	for _, kind := range []client.WriteType{client.MustCache, client.Through} {
		info, err := s.alice.Create(ctx, fmt.Sprint("/m/", int(kind)), client.CreateOptions{Type: kind})
		must(t, err)
		denied(t, fmt.Sprint("bob writes ", kind), fill(bob, info, kind))
	}

	reserved, err := s.alice.Reserve(ctx)
	must(t, err)
	early := reserved
	early.ID += 100 << 24
	denied(t, "bob writes under alice's id", fill(bob, reserved, client.MustCache))
	denied(t, "bob writes under an id that nobody has yet", fill(bob, early, client.MustCache))
	must(t, fill(s.alice, reserved, client.MustCache))
	reserved.Length = 3
	denied(t, "bob removes her blocks", bob.Discard(ctx, reserved))
	dropped, err := s.alice.Reserve(ctx)
	must(t, err)
	dropped.Length = 3
	must(t, s.alice.Discard(ctx, dropped))
	denied(t, "bob publishes her bytes", second(bob.Publish(ctx, client.Publication{Path: "/bobs", Written: reserved})))
	must(t, second(s.alice.Publish(ctx, client.Publication{Path: "/alice/new", Written: reserved})))
}

// A frozen state has the bytes of files of any owner in one file.
func TestFrozenStateIsForSuperusers(t *testing.T) {
	s, ctx := newSecured(t, true), t.Context()
	must(t, s.admin.Mount(ctx, frozen.Dir, frozen.DirURI, client.MountOptions{Shared: true}))
	options := map[string]string{"goosefs.underfs.frozen.length": "4096", "goosefs.underfs.frozen.state": "s", "goosefs.underfs.frozen.list": "/list"}
	must(t, s.admin.Mount(ctx, frozen.Dir+"/s", frozen.URI("/alice"), client.MountOptions{Shared: true, Options: options}))
	data, bob := statOf(t, s.admin, frozen.Dir+"/s/"+frozen.Data), s.client(t, s.as(pki.Client, "bob"), "bob")
	for _, err := range []error{second(readPath(t, bob, data.Path)), second(readInfo(t, bob, data))} {
		if denied(t, "bob reads it", err); err == nil || !strings.Contains(err.Error(), "frozen state") {
			t.Error(err)
		}
	}
}
