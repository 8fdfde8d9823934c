package master

import (
	"context"

	"goosefs/internal/wire/clusterpb"
)

// Decommission has a worker leave the cluster, or stay after all. Each master forgets a lost worker or proxy by itself, leader or not.
func (s *adminService) Decommission(_ context.Context, req *clusterpb.DecommissionRequest) (*clusterpb.DecommissionReply, error) {
	if at := req.GetWorker(); !req.GetStay() && (s.core.Workers.Dismiss(at) || s.health.DismissProxy(at)) {
		s.log.Info("an administrator said that a lost process is gone", "address", at)
		return &clusterpb.DecommissionReply{Forgotten: true}, nil
	}
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	if err := s.core.Workers.Decommission(req.GetWorker(), req.GetStay()); err != nil {
		return nil, err
	}
	s.log.Info("an administrator told a worker to leave", "worker", req.GetWorker(), "stays", req.GetStay())
	return &clusterpb.DecommissionReply{}, nil
}
