package console

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
)

// mostChanges is how many pending changes are named.
const mostChanges = 50

type sources struct {
	Total   client.MountBacklog // without path and reason
	Sources []source
	Hidden  int // mounts whose paths the visitor may not list

	Conflicts, Changes []client.LoggedChange // parked ones, and the others; none unless the visitor is a superuser
	Unnamed            int64                 // pending changes besides these
	Directories        []client.PendingChange
	Missing            []string // masters whose requests are not counted
}

type source struct {
	Path, UFS, Type string
	ReadOnly        bool
	Pending         client.MountBacklog
	Failed          int64                  // recent requests, if the source fails
	Requests        *client.SourceRequests // nil: this kind counts none
}

func (c *Console) sources(ctx context.Context, v *visit) (any, error) {
	mounts, err := v.fs.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	backlog, err := v.backlog(ctx)
	if err != nil {
		return nil, err
	}
	report, err := v.fs.SourceReport(ctx)
	if err != nil {
		return nil, err
	}
	c.watch.observe(report, time.Now())
	failing := c.watch.failing(time.Now())
	page := sources{Total: backlog.Total(), Missing: report.Missing}
	page.Total.Path, page.Total.Reason, page.Unnamed = "", "", page.Total.Changes-int64(len(backlog.Changes))
	for _, m := range mounts {
		if !v.maySee(ctx, m.Path) {
			page.Hidden++
			continue
		}
		s := source{Path: m.Path, UFS: secrets.MaskURI(m.UFS), Type: m.Type, ReadOnly: m.ReadOnly, Failed: failing[m.ID]}
		if i := slices.IndexFunc(backlog.Mounts, func(b client.MountBacklog) bool { return b.Path == m.Path }); i >= 0 {
			s.Pending = backlog.Mounts[i]
		}
		if requests, counted := report.Requests[m.ID]; counted {
			s.Requests = &requests
		}
		page.Sources = append(page.Sources, s)
	}
	for _, c := range backlog.Changes {
		if c.Parked != "" {
			page.Conflicts = append(page.Conflicts, c)
		} else {
			page.Changes = append(page.Changes, c)
		}
	}
	if v.SeesAll {
		page.Directories = report.Changes
	}
	return page, nil
}

// backlog has names and reasons only for a visitor who may see all names.
func (v *visit) backlog(ctx context.Context) (client.Backlog, error) {
	if v.SeesAll {
		return v.fs.Backlog(ctx, "/", mostChanges)
	}
	b, err := v.fs.Backlog(ctx, "/", 0)
	for i := range b.Mounts {
		b.Mounts[i].Reason = ""
	}
	return b, err
}

const (
	watchEvery  = 15 * time.Second // while nobody looks
	failingFor  = 5 * time.Minute  // after the last failure, unless requests succeed
	leastErrors = 3                // fewer are a mishap that a retry mends
)

// sourceWatch compares the counters of requests to sources from one report to the next.
type sourceWatch struct {
	mu      sync.Mutex
	counted string                // which processes the last report has summed up
	mounts  map[int64]sourceTrend // by the number of the mount
}

type sourceTrend struct {
	last          client.SourceRequests
	gets, fetched int64 // GETs that have not failed, and their bytes
	errors        int64 // since requests began to fail
	failed        time.Time
}

// record observes until ctx ends.
func (w *sourceWatch) record(ctx context.Context, f *client.FS) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		within, cancel := context.WithTimeout(ctx, watchEvery)
		if report, err := f.SourceReport(within); err == nil {
			w.observe(report, time.Now())
		}
		cancel()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (w *sourceWatch) observe(r client.SourceReport, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	counted := fmt.Sprint(r.Masters, r.Workers, r.Missing, r.First.UnixMilli(), r.Last.UnixMilli())
	mounts := make(map[int64]sourceTrend)
	for id, requests := range r.Requests {
		t := w.mounts[id]
		if counted != w.counted { // sums of other processes cannot be compared
			t.last = requests
		}
		mounts[id] = t.next(requests, now)
	}
	w.counted, w.mounts = counted, mounts
}

// next takes a source as failing when a tenth of the new requests have failed.
func (t sourceTrend) next(r client.SourceRequests, now time.Time) sourceTrend {
	all := func(r client.SourceRequests) int64 { return r.Get + r.List + r.Head + r.Put + r.Other }
	requests, errors := all(r)-all(t.last), r.Errors-t.last.Errors
	switch {
	case requests < 0 || errors < 0: // a later report has overtaken this one
		return t
	case errors > 0 && 10*errors >= requests:
		if now.Sub(t.failed) > failingFor {
			t.errors = 0
		}
		t.errors, t.failed = t.errors+errors, now
	case requests > 0:
		t.errors = 0
	}
	if r.Errors == 0 || t.gets == 0 {
		t.gets, t.fetched = max(0, r.Get-r.Errors), r.Received
	} else if r.Received > t.last.Received { // any error may be that of a GET
		t.gets, t.fetched = t.gets+max(0, r.Get-t.last.Get-errors), t.fetched+r.Received-t.last.Received
	}
	t.last = r
	return t
}

// failing counts the recent failed requests of the sources that fail, by the number of the mount.
func (w *sourceWatch) failing(now time.Time) map[int64]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	failing := make(map[int64]int64)
	for id, t := range w.mounts {
		if t.errors >= leastErrors && now.Sub(t.failed) <= failingFor {
			failing[id] = t.errors
		}
	}
	return failing
}

// meanGet is the bytes of a request to a source that works; 0: none was counted.
func (w *sourceWatch) meanGet() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	var gets, fetched int64
	for _, t := range w.mounts {
		gets, fetched = gets+t.gets, fetched+t.fetched
	}
	if gets <= 0 {
		return 0
	}
	return fetched / gets
}
