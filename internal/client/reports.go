package client

import (
	"context"
	"slices"
	"strings"
	"time"

	"goosefs/internal/meter"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// Health asks the leader what is wrong with the cluster. With probe it first sends a request to each source, unless it has just done so.
func (a *Admin) Health(ctx context.Context, probe bool) (*clusterpb.HealthReport, error) {
	return clusterpb.NewHealthClient(a.conn.toLeader("health", "/")).CheckHealth(ctx, &clusterpb.HealthRequest{ProbeSources: probe})
}

// ProbeSource has each worker send a request to the source that is mounted at a path, and returns the faults of that source.
func (a *Admin) ProbeSource(ctx context.Context, path string) ([]*clusterpb.Fault, error) {
	r, err := clusterpb.NewHealthClient(a.conn.toLeader("health", path)).CheckHealth(ctx, &clusterpb.HealthRequest{ProbeMount: path})
	return slices.DeleteFunc(r.GetFaults(), func(x *clusterpb.Fault) bool { return x.GetKind() != "source" || x.GetSubject() != path }), err
}

const proxyReportEvery = 5 * time.Second

// ReportProxy tells all masters that a proxy runs at an address, and which faults it finds, until ctx ends. Then it tells them that the
// proxy has stopped in order.
func (a *Admin) ReportProxy(ctx context.Context, address string, faults func() []*clusterpb.Fault) {
	send := func(r *clusterpb.ProxyReport) {
		a.conn.callAllMasters(context.WithoutCancel(ctx), func(ctx context.Context, conn *grpc.ClientConn) {
			_, _ = clusterpb.NewHealthClient(conn).ReportProxy(ctx, r) // a master that misses it gets the next
		})
	}
	for ; ctx.Err() == nil; retry.Sleep(ctx, proxyReportEvery) {
		if a.conn.masters.refreshDue(time.Now()) {
			_ = a.conn.LearnMasters(ctx) // or the next time
		}
		send(&clusterpb.ProxyReport{Address: address, Faults: faults()})
	}
	send(&clusterpb.ProxyReport{Address: address, Stopping: true})
}

// SourceReport says how masters and workers have used the under file systems.
type SourceReport struct {
	Requests         map[int64]SourceRequests // by the number of the mount; of kinds that count them
	Masters, Workers int                      // that were counted
	First, Last      time.Time                // when the first and the last of them began to count
	Missing          []string                 // masters that did not answer
	Changes          []PendingChange

	directories map[int64]*meter.Hotspots // by the number of the mount
}

// Busiest returns the directories that have caused most requests to the bucket or web server of a mount. Only superusers get any.
func (r SourceReport) Busiest(mount int64) []meter.BusyDirectory {
	if counter := r.directories[mount]; counter != nil {
		return counter.Busiest()
	}
	return nil
}

// SourceRequests are requests to the under file system of a mount.
type SourceRequests struct {
	Get, List, Head, Put, Other int64
	Received, Sent              int64 // bytes
	Errors, Throttled           int64
}

// Plus is the sum of two.
func (c SourceRequests) Plus(o SourceRequests) SourceRequests {
	return SourceRequests{
		Get: c.Get + o.Get, List: c.List + o.List, Head: c.Head + o.Head, Put: c.Put + o.Put, Other: c.Other + o.Other,
		Received: c.Received + o.Received, Sent: c.Sent + o.Sent, Errors: c.Errors + o.Errors, Throttled: c.Throttled + o.Throttled,
	}
}

// PendingChange is a rename or a removal (To is empty) of a directory that an under file system has yet to follow.
type PendingChange struct {
	From, To    string
	Done, Total int64 // objects; Total is 0 as long as it is not known
	Began       time.Time
	Failure     string // of the last try
}

// SourceReport asks all masters, and the leader for what workers report.
func (a *Admin) SourceReport(ctx context.Context) (SourceReport, error) {
	r := SourceReport{Requests: make(map[int64]SourceRequests), directories: make(map[int64]*meter.Hotspots)}
	cluster, err := a.conn.Cluster(ctx)
	if err != nil {
		return r, err
	}
	for _, m := range cluster.Masters {
		said, err := a.sourcesOf(ctx, m.Address)
		if err != nil {
			r.Missing = append(r.Missing, m.Address)
			continue
		}
		r.Masters++
		r.add(said.GetSinceMs(), said.GetRequests())
		for _, c := range said.GetChanges() {
			change := PendingChange{From: c.GetFrom(), To: c.GetTo(), Done: c.GetDone(), Total: c.GetTotal(), Failure: c.GetFailure()}
			if c.GetBeganMs() > 0 {
				change.Began = millis(c.GetBeganMs())
			}
			r.Changes = append(r.Changes, change)
		}
	}
	workers, err := clusterpb.NewClusterClient(a.conn.toLeader("workers", "/")).ListWorkers(ctx, &clusterpb.ListWorkersRequest{})
	for _, w := range workers.GetWorkers() {
		if c := w.GetCounters(); c.GetSinceMs() > 0 {
			r.Workers++
			r.add(c.GetSinceMs(), c.GetRequests())
		}
	}
	return r, err
}

func (a *Admin) sourcesOf(ctx context.Context, master string) (*clusterpb.SourcesReport, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return clusterpb.NewClusterClient(a.conn.toMaster(master)).Sources(ctx, &clusterpb.SourcesRequest{})
}

// add takes in what one process counted.
func (r *SourceReport) add(sinceMs int64, requests []*clusterpb.SourceRequests) {
	since := millis(sinceMs)
	if r.First.IsZero() || since.Before(r.First) {
		r.First = since
	}
	if since.After(r.Last) {
		r.Last = since
	}
	for _, c := range requests {
		r.Requests[c.GetMountId()] = r.Requests[c.GetMountId()].Plus(SourceRequests{
			Get: c.GetGet(), List: c.GetList(), Head: c.GetHead(), Put: c.GetPut(), Other: c.GetOther(),
			Received: c.GetReceived(), Sent: c.GetSent(), Errors: c.GetErrors(), Throttled: c.GetThrottled(),
		})
		for _, d := range c.GetDirectories() {
			if r.directories[c.GetMountId()] == nil {
				r.directories[c.GetMountId()] = new(meter.Hotspots)
			}
			r.directories[c.GetMountId()].Add(meter.BusyDirectory{Path: string(d.GetPath()), Requests: d.GetRequests(), Listings: d.GetListings()})
		}
	}
}

// ShareUsage is the share of the cache that a path has, and its use.
type ShareUsage struct {
	Path          string
	Min, Max      int // percent of each cache directory
	Priority      int
	Used          int64 // bytes
	Read, Fetched int64 // bytes that readers got, and that were fetched for them
	Ignoring      int64 // workers that do not enforce it, because of their policy
}

// Hits is how many of the bytes that were read had been cached before.
func (u ShareUsage) Hits() int64 { return wire.Hits{Read: u.Read, Misses: u.Fetched}.Hits() }

func shareUsageOf(u *clusterpb.ShareUsage) ShareUsage {
	s := u.GetShare()
	usage := ShareUsage{
		Path: s.GetPath(), Min: int(s.GetMin()), Max: int(s.GetMax()), Priority: int(s.GetPriority()),
		Used: u.GetUsed(), Read: u.GetRead(), Fetched: u.GetFetched(),
	}
	if !u.GetEnforced() {
		usage.Ignoring = 1
	}
	return usage
}

// SumShares adds up the shares of the live workers, by path.
func SumShares(workers []Worker) (sums []ShareUsage) {
	for _, w := range workers {
		if !w.Live {
			continue
		}
		for _, u := range w.Shares {
			i, found := slices.BinarySearchFunc(sums, u.Path, func(s ShareUsage, path string) int { return strings.Compare(s.Path, path) })
			if !found {
				sums = slices.Insert(sums, i, u)
				continue
			}
			s := &sums[i]
			s.Used, s.Read, s.Fetched, s.Ignoring = s.Used+u.Used, s.Read+u.Read, s.Fetched+u.Fetched, s.Ignoring+u.Ignoring
		}
	}
	return sums
}

// BlockInfo is what the masters know of a block.
type BlockInfo struct {
	Block
	File    int64
	Path    string // of the file
	Holders []BlockHolder
}

// BlockHolder is a worker that holds bytes of a block, or did when it was last heard of.
type BlockHolder struct {
	WorkerID    int64
	Host        string
	Port        int
	Live        bool
	Bytes       int64
	LastContact time.Duration // ago
	Near        bool          // it is a near copy
}

// BlockInfo tells which file a block belongs to, and which workers hold it.
func (a *Admin) BlockInfo(ctx context.Context, id int64) (BlockInfo, error) {
	source, err := a.conn.Source(ctx, wire.FileID(id))
	if err != nil {
		return BlockInfo{}, err
	}
	where, err := clusterpb.NewWorkersClient(a.conn.toLeader("block", source.GetPath())).Whereabouts(ctx, &clusterpb.WhereaboutsRequest{BlockId: id})
	if err != nil {
		return BlockInfo{}, err
	}
	file := Info{ID: source.GetFileId(), Length: source.GetLength(), BlockSize: source.GetBlockSize()}
	b := BlockInfo{Block: file.Block(wire.BlockIndex(id)), File: file.ID, Path: source.GetPath()}
	for _, h := range where.GetHolders() {
		b.Holders = append(b.Holders, BlockHolder{
			WorkerID: h.GetWorkerId(), Host: h.GetHost(), Port: int(h.GetRpcPort()), Live: h.GetLive(), Bytes: h.GetBytes(),
			LastContact: time.Duration(h.GetLastContactMs()) * time.Millisecond, Near: h.GetNear(),
		})
	}
	return b, nil
}

// CheckConsistency names what the masters know otherwise than the under file system has it, at path and below. Nothing is
// changed: a look with [StatOptions].Sync brings the masters up to date.
func (a *Admin) CheckConsistency(ctx context.Context, path string) ([]string, error) {
	reply, err := a.conn.files("check consistency", path).CheckConsistency(ctx, &pb.CheckConsistencyPRequest{Path: &path})
	return reply.GetInconsistentPaths(), err
}

// LocalReads is how many such bytes all clients have reported to the leading master since it started.
func (a *Admin) LocalReads(ctx context.Context) (int64, error) {
	all, err := a.MasterMetrics(ctx)
	return all["Client."+wire.LocalMetric], err
}

// MasterMetrics are the numbers that the leading master knows, by GooseFS's names: what clients reported, with "Client." before it,
// and what it did itself.
func (a *Admin) MasterMetrics(ctx context.Context) (map[string]int64, error) {
	reply, err := pb.NewMetricsMasterClientServiceClient(a.conn.toLeader("metrics", "/")).GetMetrics(ctx, &pb.GetMetricsPOptions{})
	all := make(map[string]int64)
	for name, m := range reply.GetMetrics() {
		all[name] = int64(m.GetDoubleValue())
	}
	return all, err
}
