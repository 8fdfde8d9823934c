package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
)

// Health is what the leader finds wrong with the cluster.
type Health struct {
	Faults      []Fault
	FilesAtRisk int64 // whose only copy is on a worker that cannot serve it
	Changes     int64 // that the leader has committed since it started
}

// Fault is one thing that is wrong, and what to do about it.
type Fault struct {
	Kind            string // as in the metric goosefs_cluster_faults
	Subject         string // the address of a process, or the path of a source
	Problem, Remedy string
}

// Health asks the leader. With probe it first sends a request to each source, unless it has just done so.
func (f *FS) Health(ctx context.Context, probe bool) (Health, error) {
	r, err := clusterpb.NewHealthClient(f.toLeader("health", "/")).CheckHealth(ctx, &clusterpb.HealthRequest{ProbeSources: probe})
	h := Health{FilesAtRisk: r.GetFilesAtRisk(), Changes: r.GetChanges()}
	for _, x := range r.GetFaults() {
		h.Faults = append(h.Faults, Fault{x.GetKind(), x.GetSubject(), x.GetProblem(), x.GetRemedy()})
	}
	return h, err
}

// ProbeSource has each worker send a request to the source that is mounted at a path, and returns the faults of that source.
func (f *FS) ProbeSource(ctx context.Context, path string) (faults []Fault, err error) {
	r, err := clusterpb.NewHealthClient(f.toLeader("health", path)).CheckHealth(ctx, &clusterpb.HealthRequest{ProbeMount: path})
	for _, x := range r.GetFaults() {
		if x.GetKind() == "source" && x.GetSubject() == path {
			faults = append(faults, Fault{x.GetKind(), x.GetSubject(), x.GetProblem(), x.GetRemedy()})
		}
	}
	return faults, err
}

const proxyReportEvery = 5 * time.Second

// ReportProxy tells all masters that a proxy runs at an address, and which faults it finds, until ctx ends. Then it tells them that the
// proxy has stopped in order.
func (f *FS) ReportProxy(ctx context.Context, address string, faults func() []Fault) {
	send := func(r *clusterpb.ProxyReport) {
		f.callAllMasters(context.WithoutCancel(ctx), func(ctx context.Context, conn *grpc.ClientConn) {
			_, _ = clusterpb.NewHealthClient(conn).ReportProxy(ctx, r) // a master that misses it gets the next
		})
	}
	for ; ctx.Err() == nil; sleep(ctx, proxyReportEvery) {
		if f.masters.refreshDue(time.Now()) {
			_ = f.LearnMasters(ctx) // or the next time
		}
		r := &clusterpb.ProxyReport{Address: address}
		for _, x := range faults() {
			r.Faults = append(r.Faults, &clusterpb.Fault{Problem: x.Problem, Remedy: x.Remedy})
		}
		send(r)
	}
	send(&clusterpb.ProxyReport{Address: address, Stopping: true})
}

// callAllMasters calls the masters at the same time, for what each keeps by itself. One that does not answer misses it.
func (f *FS) callAllMasters(ctx context.Context, call func(context.Context, *grpc.ClientConn)) {
	ctx, cancel := context.WithTimeout(ctx, anyMasterTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, addr := range f.masters.addresses() {
		if conn, err := f.masters.conn(addr); err == nil {
			all.Go(func() { call(ctx, conn) })
		}
	}
	all.Wait()
}

// Leaderless reports whether a call failed because no leader answered, and not because the masters refuse this client.
func Leaderless(err error) bool {
	_, unreachable := errors.AsType[*unreachableError](err)
	return (unreachable || errors.Is(err, context.DeadlineExceeded)) && !wire.CertificateRefused(err)
}
