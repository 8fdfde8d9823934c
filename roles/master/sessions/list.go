package sessions

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/peer"
)

// about is what a mount reports of itself, for people.
type about struct{ host, point, release string }

// maxText is how many characters of each text are kept.
const maxText = 256

// aboutOf reads the first report of a mount. One that names no host is known by its address.
func aboutOf(ctx context.Context, first *clusterpb.SessionReport) about {
	cut := func(text string) string {
		runes := []rune(text[:min(len(text), 4*maxText)])
		return string(runes[:min(len(runes), maxText)])
	}
	a := about{cut(first.GetHost()), cut(first.GetPoint()), cut(first.GetRelease())}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil && a.host == "" {
		host, _, _ := net.SplitHostPort(p.Addr.String())
		a.host = cmp.Or(host, p.Addr.String())
	}
	return a
}

// List describes the mounts that have connected to this leader, by host and mount point.
func (t *Table) List() (list []*clusterpb.MountSession) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, s := range t.sessions {
		if s.open != nil {
			list = append(list, &clusterpb.MountSession{
				Host: s.about.host, Point: s.about.point, Release: s.about.release, Connected: s.stream != nil, OpenFiles: int64(len(s.open)),
				RecentDelayMs: s.delays.recent(now).Milliseconds(), TotalDelayMs: s.delays.total.Milliseconds(), Silent: s.stream != nil && !now.Before(s.leased),
			})
		}
	}
	slices.SortFunc(list, func(a, b *clusterpb.MountSession) int {
		return cmp.Or(cmp.Compare(a.GetHost(), b.GetHost()), cmp.Compare(a.GetPoint(), b.GetPoint()))
	})
	return list
}
