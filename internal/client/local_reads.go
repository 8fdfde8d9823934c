package client

import (
	"cmp"
	"context"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
)

// Bytes that programs read from the disk of a worker on their own host pass no worker. The client counts them, and reports
// to the masters what came since its last report, under the name and as often as official clients do.
const (
	reportEvery      = 10 * time.Second
	lastReportWithin = time.Second
)

// CountLocalRead counts bytes that were read through a descriptor of [File.Borrow]. [File.ReadAt] counts its own.
func (f *FS) CountLocalRead(bytes int64) { cmp.Or(f.parent, f).localReads.Add(bytes) }

// CountPassthrough counts an estimate of what the kernel has read through a descriptor of [File.Direct].
func (f *FS) CountPassthrough(bytes int64) { cmp.Or(f.parent, f).passthrough.Add(bytes) }

// ReportLocalReads reports until ctx ends, and then a last time.
func (f *FS) ReportLocalReads(ctx context.Context) {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			f.reportLocalReads(ctx)
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastReportWithin)
			defer cancel()
			f.reportLocalReads(last)
			return
		}
	}
}

func (f *FS) reportLocalReads(ctx context.Context) {
	bytes, passed := f.localReads.Swap(0), f.passthrough.Swap(0)
	if bytes+passed == 0 {
		return
	}
	counter := func(name string, n int64) *pb.Metric {
		return &pb.Metric{Instance: new("Client"), Source: &f.cfg.Host, Name: &name, Value: new(float64(n)), MetricType: pb.MetricType_COUNTER.Enum()}
	}
	request := &pb.MetricsHeartbeatPRequest{Options: &pb.MetricsHeartbeatPOptions{ClientMetrics: []*pb.ClientMetrics{{
		Source: &f.cfg.Host, Metrics: []*pb.Metric{counter(wire.LocalMetric, bytes+passed), counter(wire.PassthroughMetric, passed)},
	}}}}
	_, err := pb.NewMetricsMasterClientServiceClient(f.toLeader("report metrics", "/")).MetricsHeartbeat(ctx, request)
	if err != nil {
		f.localReads.Add(bytes) // for the next report
		f.passthrough.Add(passed)
		f.cfg.Log.Debug("cannot report metrics", "err", err)
	}
}

// LocalReads is how many such bytes all clients have reported to the leading master since it started.
func (f *FS) LocalReads(ctx context.Context) (int64, error) {
	all, err := f.MasterMetrics(ctx)
	return all["Client."+wire.LocalMetric], err
}

// MasterMetrics are the numbers that the leading master knows, by GooseFS's names: what clients reported, with "Client." before it,
// and what it did itself.
func (f *FS) MasterMetrics(ctx context.Context) (map[string]int64, error) {
	reply, err := pb.NewMetricsMasterClientServiceClient(f.toLeader("metrics", "/")).GetMetrics(ctx, &pb.GetMetricsPOptions{})
	all := make(map[string]int64)
	for name, m := range reply.GetMetrics() {
		all[name] = int64(m.GetDoubleValue())
	}
	return all, err
}
