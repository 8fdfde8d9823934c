package master

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master/core"

	"google.golang.org/protobuf/proto"
)

// workerManagerService is GooseFS's service about workers, for clients.
type workerManagerService struct {
	pb.UnimplementedWorkerManagerMasterClientServiceServer
	core *core.Core
}

// GetWorkerInfoList lists the workers that can be used now. Clients place blocks by it. Standbys answer too, because
// official clients go on asking the master that they asked first. Official clients that see no worker never ask again. So while
// there is none, a master that has just started waits a moment for the first to report, and every master for those that may be
// restarting.
func (s *workerManagerService) GetWorkerInfoList(ctx context.Context, _ *pb.GetWorkerInfoListPOptions) (*pb.GetWorkerInfoListPResponse, error) {
	now := s.core.Now()
	s.core.Workers.WaitForWorker(ctx, max(firstWorker-now.Sub(s.core.Started), workerRestart-now.Sub(s.core.Workers.LastReport())))
	if ctx.Err() != nil {
		return nil, ctx.Err() // an empty list would be believed
	}
	workers := s.core.Workers.Status(s.core.Now())
	stays := func(w *clusterpb.WorkerStatus) bool { return w.GetLive() && w.GetDeparture() == nil }
	fit := func(w *clusterpb.WorkerStatus) bool {
		return w.GetLive() && w.GetDeparture() == nil && !w.GetSilent() && !w.GetHealth().GetUnfit()
	}
	if slices.ContainsFunc(workers, fit) {
		stays = fit
	} else if !slices.ContainsFunc(workers, stays) {
		stays = (*clusterpb.WorkerStatus).GetLive
	}
	reply := &pb.GetWorkerInfoListPResponse{LastUpdatedTimestamp: proto.Int64(s.core.Now().UnixMilli())}
	for _, w := range workers {
		if stays(w) {
			reply.WorkerInfos = append(reply.WorkerInfos, workerInfo(s.core, w))
		}
	}
	if len(reply.WorkerInfos) > 0 || s.core.Options.ReadThroughRate <= 0 {
		return reply, nil
	}
	if host, port, err := net.SplitHostPort(s.core.LeaderAddress()); err == nil {
		number, _ := strconv.Atoi(port)
		reply.WorkerInfos = append(reply.WorkerInfos, workerInfo(s.core, &clusterpb.WorkerStatus{WorkerId: leaderAsWorker, Host: host, RpcPort: int32(number), Live: true}))
	}
	return reply, nil
}

// leaderAsWorker is the id under which the leader is listed while it stands in for the workers. Their ids are odd.
const leaderAsWorker = 2

// firstWorker is how long after a master's start its workers should have found it.
const firstWorker = 5 * time.Second

// workerRestart is how long after its last report a worker may be back from a restart. Official clients wait 30 s for an answer.
const workerRestart = 25 * time.Second

// GetWorkerReport lists all workers, lost ones too.
func (s *workerManagerService) GetWorkerReport(context.Context, *pb.GetWorkerReportPOptions) (*pb.GetWorkerInfoListPResponse, error) {
	workers, err := s.workers()
	if err != nil {
		return nil, err
	}
	reply := &pb.GetWorkerInfoListPResponse{LastUpdatedTimestamp: proto.Int64(s.core.Now().UnixMilli())}
	for _, w := range workers {
		reply.WorkerInfos = append(reply.WorkerInfos, workerInfo(s.core, w))
	}
	return reply, nil
}

// GetCapacityBytes is the quota of all live workers.
func (s *workerManagerService) GetCapacityBytes(context.Context, *pb.GetCapacityBytesPOptions) (*pb.GetCapacityBytesPResponse, error) {
	workers, err := s.workers()
	capacity, _ := sums(workers)
	return &pb.GetCapacityBytesPResponse{Bytes: &capacity}, err
}

// GetUsedBytes is what all live workers hold.
func (s *workerManagerService) GetUsedBytes(context.Context, *pb.GetUsedBytesPOptions) (*pb.GetUsedBytesPResponse, error) {
	workers, err := s.workers()
	_, used := sums(workers)
	return &pb.GetUsedBytesPResponse{Bytes: &used}, err
}

// GetWorkerManagerMasterInfo sums the workers up.
func (s *workerManagerService) GetWorkerManagerMasterInfo(context.Context, *pb.GetWorkerManagerMasterInfoPOptions) (*pb.GetWorkerManagerMasterInfoPResponse, error) {
	workers, err := s.workers()
	if err != nil {
		return nil, err
	}
	capacity, used := sums(workers)
	var live, lost int32
	for _, w := range workers {
		if w.GetLive() {
			live++
		} else {
			lost++
		}
	}
	return &pb.GetWorkerManagerMasterInfoPResponse{WorkerManagerMasterInfo: &pb.WorkerManagerMasterInfo{
		CapacityBytes: &capacity, UsedBytes: &used, FreeBytes: proto.Int64(capacity - used), LiveWorkerNum: &live, LostWorkerNum: &lost,
	}}, nil
}

func (s *workerManagerService) workers() ([]*clusterpb.WorkerStatus, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	return s.core.Workers.Status(s.core.Now()), nil
}

func sums(workers []*clusterpb.WorkerStatus) (capacity, used int64) {
	for _, w := range workers {
		if w.GetLive() {
			c, u := sum(w)
			capacity, used = capacity+c, used+u
		}
	}
	return capacity, used
}

func sum(w *clusterpb.WorkerStatus) (capacity, used int64) {
	for _, t := range w.GetTiers() {
		capacity += t.GetQuota()
		used += t.GetUsed()
	}
	return capacity, used
}

func workerInfo(co *core.Core, w *clusterpb.WorkerStatus) *pb.WorkerInfo {
	state := pb.WorkerStatus_ACTIVE
	if !w.GetLive() {
		state = pb.WorkerStatus_INACTIVE
	}
	capacity, used := sum(w)
	return &pb.WorkerInfo{
		Id: &w.WorkerId, Address: &pb.WorkerNetAddress{Host: &w.Host, RpcPort: &w.RpcPort, DataPort: &w.RpcPort},
		LastContactSec: proto.Int32(int32(w.GetLastContactMs() / 1000)), State: &state, Alive: &w.Live,
		CapacityBytes: &capacity, UsedBytes: &used, CacheUsedBytes: &used, StartTimeMs: &w.StartTimeMs,
		VirtualNodeNum: proto.Int32(int32(co.Options.VirtualNodes)),
	}
}
