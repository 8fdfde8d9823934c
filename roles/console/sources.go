package console

import (
	"context"
	"slices"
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
