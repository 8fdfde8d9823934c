package access

import (
	"cmp"
	"path"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

// requiredPermissions returns what a call needs of which paths. It is false for a call that names no path.
func requiredPermissions(req any) ([]requirement, bool) {
	one := func(op, p string, a action) ([]requirement, bool) {
		return []requirement{{op: op, path: p, action: a}}, true
	}
	switch r := req.(type) {
	case *pb.GetStatusPRequest:
		return one("stat", r.GetPath(), toStat)
	case *pb.ListStatusPRequest:
		return one("list", r.GetPath(), toRead)
	case *clusterpb.ListPageRequest:
		return one("list", r.GetPath(), toRead)
	case *pb.CheckAccessPRequest:
		return []requirement{{op: "access", path: r.GetPath(), action: toAccess, rights: rightsOf(r.GetOptions().GetBits())}}, true
	case *pb.GetLinkTargetPRequest:
		return one("readlink", r.GetLink(), toStat)
	case *pb.CreateFilePRequest:
		return one("create", r.GetPath(), toMake)
	case *clusterpb.PublishRequest:
		switch r.GetOver() {
		case clusterpb.PublishRequest_NOTHING:
			return one("publish", r.GetPath(), toMake)
		case clusterpb.PublishRequest_THIS_FILE: // its owner may have made it read-only, and have it open still
			return one("publish", r.GetPath(), toFill)
		}
		return one("publish", r.GetPath(), toWrite)
	case *clusterpb.PutObjectRequest, *clusterpb.StartMultipartRequest, *clusterpb.AddPartRequest, *clusterpb.ListPartsRequest, *clusterpb.AbortMultipartRequest:
		return one("put", r.(interface{ GetPath() string }).GetPath(), toWrite)
	case *clusterpb.PlacePartRequest:
		return one("put", r.GetPath(), toWrite)
	case *clusterpb.MarkDirectoryRequest: // a missing one is checked when it is made
		return one("put", r.GetPath(), toFill)
	case *clusterpb.DescribeObjectRequest:
		return one("stat", r.GetPath(), toStat)
	case *clusterpb.TagObjectRequest:
		return one("tag", r.GetPath(), toWrite)
	case *clusterpb.DeleteObjectRequest:
		return one("delete", r.GetPath(), toRemove)
	case *clusterpb.ListObjectsRequest: // each directory below it is checked when the listing comes to it
		return one("list", r.GetPath(), toRead)
	case *clusterpb.ListMultipartsRequest:
		return one("list", r.GetPath(), toRead)
	case *clusterpb.GetQuotaRequest:
		return one("quota", r.GetPath(), toStat)
	case *clusterpb.SetLockRequest:
		return one("lock", r.GetPath(), toStat)
	case *pb.CreateSymlinkPRequest:
		return one("symlink", r.GetLink(), toMake)
	case *pb.CreateDirectoryPRequest:
		if r.GetOptions().GetAllowExists() {
			return one("mkdir", r.GetPath(), toEnsure)
		}
		return one("mkdir", r.GetPath(), toMake)
	case *pb.CompleteFilePRequest:
		return one("complete", r.GetPath(), toFill)
	case *pb.CommitLocationPRequest:
		return one("commit", r.GetPath(), toFill)
	case *pb.ScheduleAsyncPersistencePRequest:
		return one("persist", r.GetPath(), toFill)
	case *pb.DeletePRequest:
		if r.GetOptions().GetRecursive() {
			return []requirement{{op: "delete", path: r.GetPath(), action: toRemoveAll, recursive: true, unchecked: r.GetOptions().GetUnchecked()}}, true
		}
		return one("delete", r.GetPath(), toRemove)
	case *pb.RenamePRequest:
		return renamePermissions(r), true
	case *pb.SetAttributePRequest:
		return []requirement{setAttributePermissions(r)}, true
	case *pb.SetAclPRequest:
		return []requirement{{op: "setacl", path: r.GetPath(), action: toOwn, recursive: r.GetOptions().GetRecursive()}}, true
	case *clusterpb.PersistenceRequest:
		return one("persist", r.GetPath(), toFill)
	case *clusterpb.BacklogRequest:
		if r.GetMost() > 0 {
			return nil, false // it names files of all users
		}
		return one("flush", cmp.Or(r.GetPath(), "/"), toStat)
	case *clusterpb.CheckWritesRequest:
		return one("check", r.GetPath(), toStat)
	case *clusterpb.StartLoadRequest: // what is below the path is checked when the job comes to it
		if len(r.GetSelection().GetList()) > 0 {
			return one("load", cmp.Or(r.GetPath(), r.GetSelection().GetPath()), toStat)
		}
		return one("load", cmp.Or(r.GetPath(), r.GetSelection().GetPath()), toRead)
	case *clusterpb.StartPersistRequest: // each file below the path is checked when the job comes to it
		return one("persist", r.GetPath(), toStat)
	case *clusterpb.StartCopyRequest: // what is below the paths is checked when the job comes to it
		required := []requirement{{op: "copy", path: r.GetPath(), action: toRead}}
		if r.GetMove() {
			required = append(required, requirement{op: "move", path: r.GetPath(), action: toRemove})
		}
		return append(required, requirement{op: "copy", path: r.GetTarget(), action: toEnsure}), true // the last: that it exists ends the checks
	case *clusterpb.FindOmittedRequest:
		required := []requirement{{op: "restore", path: r.GetPath(), action: toStat}}
		for _, name := range r.GetNames() {
			required = append(required, requirement{op: "restore", path: path.Join(r.GetPath(), string(name)), action: toStat})
		}
		return required, true
	case *clusterpb.LoadTreeRequest:
		return one("list", r.GetPath(), toRead)
	case *pb.CheckConsistencyPRequest:
		return []requirement{{op: "check", path: r.GetPath(), action: toRead, recursive: true}}, true
	case *clusterpb.ChangeSettingsRequest:
		if len(r.GetSet().GetProperties()) > 0 || len(r.GetRemoveProperties()) > 0 {
			return nil, false // they are of all clients
		}
		return one("set", r.GetPath(), toOwn)
	case *pb.FreePRequest: // each file is checked when the call comes to it
		return one("free", r.GetPath(), toRead)
	}
	return nil, false
}

// actsLater says whether a call has the masters read or remove files when the caller's connection, which says that it is a neighbor, is gone.
func actsLater(req any) bool {
	switch req.(type) {
	case *clusterpb.StartCopyRequest, *clusterpb.ChangeSettingsRequest:
		return true
	}
	return false
}

// reservedID is the id of the new bytes that a call gives to a file; 0 if there are none.
func reservedID(req any) int64 {
	switch r := req.(type) {
	case *clusterpb.PublishRequest:
		if r.GetOver() != clusterpb.PublishRequest_THIS_FILE || r.GetId() != r.GetReplaces() {
			return r.GetId()
		}
	case interface{ GetBytes() *clusterpb.NewBytes }:
		return r.GetBytes().GetId()
	}
	return 0
}

func renamePermissions(r *pb.RenamePRequest) []requirement {
	required := []requirement{
		{op: "rename", path: r.GetPath(), action: toRemove, reparent: path.Dir(clean(r.GetPath())) != path.Dir(clean(r.GetDstPath()))},
		{op: "rename", path: r.GetDstPath(), action: toMake},
	}
	if r.GetOptions().GetReplace() {
		required = append(required, requirement{op: "rename", path: r.GetDstPath(), action: toRemove})
	}
	return required
}

func setAttributePermissions(r *pb.SetAttributePRequest) requirement {
	o := r.GetOptions()
	a := attributes{owner: o.GetOwner(), group: o.GetGroup(), mode: o.GetMode() != nil || o != nil && o.WritePType != nil}
	a.others = a == attributes{}
	if a.others && o != nil && (o.LastModificationTimeMs != nil || o.LastAccessTimeMs != nil) {
		return requirement{op: "setattribute", path: r.GetPath(), action: toFill, recursive: o.GetRecursive()}
	}
	return requirement{op: "setattribute", path: r.GetPath(), action: toChange, changes: a, recursive: o.GetRecursive()}
}

// rightsOf decodes the rights that a call asks about.
func rightsOf(b pb.Bits) right { return right(b-1) & (read | write | search) }

// WithoutSession returns the methods that clients may call before they authenticate. Official clients look for the leader on
// channels that never authenticate, and do not authenticate again to list the workers.
func WithoutSession() []string {
	return []string{pb.ServiceVersionClientService_GetServiceVersion_FullMethodName, pb.WorkerManagerMasterClientService_GetWorkerInfoList_FullMethodName,
		clusterpb.Certificates_Join_FullMethodName, clusterpb.Certificates_Renew_FullMethodName,
		clusterpb.Certificates_Revoke_FullMethodName, clusterpb.Certificates_ListRevoked_FullMethodName,
		clusterpb.Hosts_Owner_FullMethodName, clusterpb.Hosts_Identify_FullMethodName}
}

// open says whether everybody may call a method, with any argument. A method that is neither open nor names a path is for
// superusers.
func open(method string) bool {
	switch method {
	case pb.SaslAuthenticationService_Authenticate_FullMethodName,
		pb.ServiceVersionClientService_GetServiceVersion_FullMethodName,
		pb.WorkerManagerMasterClientService_GetWorkerInfoList_FullMethodName,
		pb.WorkerManagerMasterClientService_GetWorkerReport_FullMethodName,
		pb.WorkerManagerMasterClientService_GetWorkerLostStorage_FullMethodName,
		pb.WorkerManagerMasterClientService_GetCapacityBytes_FullMethodName,
		pb.WorkerManagerMasterClientService_GetUsedBytes_FullMethodName,
		pb.WorkerManagerMasterClientService_GetWorkerManagerMasterInfo_FullMethodName,
		pb.WorkerManagerMasterClientService_GetClusterRateLimit_FullMethodName,
		pb.WorkerManagerMasterClientService_GetMigrationProgress_FullMethodName,
		pb.MetricsMasterClientService_MetricsHeartbeat_FullMethodName,
		pb.MetricsMasterClientService_GetMetrics_FullMethodName,
		pb.FileSystemMasterClientService_GetMountTable_FullMethodName, // without their options, see [removeMountOptions]
		pb.FileSystemMasterClientService_GetMountPoint_FullMethodName,
		pb.FileSystemMasterClientService_GetSyncPathList_FullMethodName,
		pb.FileSystemMasterClientService_GetStateLockHolders_FullMethodName,
		pb.FileSystemMasterClientService_ListNamespace_FullMethodName,
		pb.FileSystemMasterClientService_StatNamespace_FullMethodName,
		pb.FileSystemMasterClientService_CheckPersistenceDone_FullMethodName,
		pb.FileSystemMasterClientService_CountFailedPersistence_FullMethodName,
		clusterpb.Cluster_Status_FullMethodName,
		clusterpb.Cluster_ListWorkers_FullMethodName,
		clusterpb.Cluster_Sources_FullMethodName,
		clusterpb.Health_CheckHealth_FullMethodName,
		pb.BlockWorker_ReadBlock_FullMethodName,    // its handler checks the file
		clusterpb.Feed_WatchChanges_FullMethodName, // its handler checks the path, and each change
		clusterpb.Console_Login_FullMethodName,     // the link gives the caller's own rights
		clusterpb.Process_Describe_FullMethodName,  // without secrets
		clusterpb.Process_HotFiles_FullMethodName,
		clusterpb.Process_CheckPorts_FullMethodName, // only those of the cluster
		clusterpb.Paths_ListSettings_FullMethodName,
		clusterpb.Jobs_GetJob_FullMethodName, // the jobs of others are refused by their handlers
		clusterpb.Jobs_ListJobs_FullMethodName,
		clusterpb.Jobs_CancelJob_FullMethodName,
		clusterpb.Certificates_Join_FullMethodName, // these check the token, or the caller's certificate
		clusterpb.Certificates_Renew_FullMethodName,
		clusterpb.Certificates_Revoke_FullMethodName,
		clusterpb.Certificates_ListRevoked_FullMethodName,
		clusterpb.Hosts_Owner_FullMethodName,
		clusterpb.Hosts_Identify_FullMethodName,
		clusterpb.Locks_KeepLocks_FullMethodName,
		clusterpb.Files_Session_FullMethodName,
		clusterpb.Files_Find_FullMethodName, // these find the paths first, and then check them
		clusterpb.Files_Patch_FullMethodName,
		clusterpb.Files_BeginEarly_FullMethodName,
		clusterpb.Files_SendEarly_FullMethodName,
		clusterpb.Files_AbortEarly_FullMethodName,
		clusterpb.Files_Link_FullMethodName,
		clusterpb.Files_CopyStored_FullMethodName,
		clusterpb.Files_Layout_FullMethodName,
		clusterpb.Queues_Submit_FullMethodName, // its handler checks each change
		clusterpb.Writes_Reserve_FullMethodName:
		return true
	}
	return false
}
