package client

import (
	"context"
	"time"

	"goosefs/internal/meter"
	"goosefs/internal/wire/clusterpb"
)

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
func (f *FS) SourceReport(ctx context.Context) (SourceReport, error) {
	r := SourceReport{Requests: make(map[int64]SourceRequests), directories: make(map[int64]*meter.Hotspots)}
	cluster, err := f.Cluster(ctx)
	if err != nil {
		return r, err
	}
	for _, m := range cluster.Masters {
		said, err := f.sourcesOf(ctx, m.Address)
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
	workers, err := clusterpb.NewClusterClient(f.toLeader("workers", "/")).ListWorkers(ctx, &clusterpb.ListWorkersRequest{})
	for _, w := range workers.GetWorkers() {
		if c := w.GetCounters(); c.GetSinceMs() > 0 {
			r.Workers++
			r.add(c.GetSinceMs(), c.GetRequests())
		}
	}
	return r, err
}

func (f *FS) sourcesOf(ctx context.Context, master string) (*clusterpb.SourcesReport, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return clusterpb.NewClusterClient(f.toMaster(master)).Sources(ctx, &clusterpb.SourcesRequest{})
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
