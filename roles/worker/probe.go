package worker

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// probeService lets clients compare the speed of workers.
type probeService struct {
	clusterpb.UnimplementedProbeServer
}

// Ping answers with as many zeros as were asked for, up to a frame.
func (probeService) Ping(_ context.Context, req *clusterpb.PingRequest) (*clusterpb.PingReply, error) {
	return &clusterpb.PingReply{Padding: make([]byte, min(max(req.GetBytes(), 0), wire.MaxFrame))}, nil
}
