package client

import (
	"context"

	"goosefs/internal/wire/pb"
)

// ClearMetrics has the leading master count from 0 again what clients report.
func (f *FS) ClearMetrics(ctx context.Context) error {
	return change(ctx, pb.NewMetricsMasterClientServiceClient(f.toLeader("clear metrics", "/")).ClearMetrics, &pb.ClearMetricsPRequest{})
}

// ClearWorkerMetrics has the worker at addr, host:port, count from 0 again.
func (f *FS) ClearWorkerMetrics(ctx context.Context, addr string) error {
	return change(ctx, pb.NewBlockWorkerClient(f.toProcess("clear metrics", addr)).ClearMetrics, &pb.ClearMetricsRequest{})
}
