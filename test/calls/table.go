// Package calls lists every RPC with those who may make it, and makes it. Tests try each one as each of their callers, and fail for an RPC that
// is not in the table.
package calls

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
