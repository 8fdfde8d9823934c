package shell

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"goosefs/internal/client"
)

// mostBusy is how many directories a report names.
const mostBusy = 3

// busyDirectory is the requests that a directory, with all below it, has caused at its source.
type busyDirectory struct {
	Path     string  `json:"path"`
	Requests int64   `json:"requests"`
	Listings int64   `json:"listings"`
	Share    float64 `json:"share"` // of the requests about all directories, from 0 to 1
	Rest     bool    `json:"rest"`  // busy directories below it are counted apart
}

// busiest returns the directories of some sources that have caused most requests. Their paths are below point.
func busiest(sources []client.MountPoint, r client.SourceReport, point string) (all []busyDirectory) {
	var total int64
	for _, source := range sources {
		for _, d := range r.Busiest(source.ID) {
			all, total = append(all, busyDirectory{Path: path.Join(point, source.Path, d.Path), Requests: d.Requests, Listings: d.Listings}), total+d.Requests
		}
	}
	slices.SortStableFunc(all, func(a, b busyDirectory) int { return cmp.Compare(b.Requests, a.Requests) })
	for i := range all {
		below := strings.TrimSuffix(all[i].Path, "/") + "/"
		all[i].Share = float64(all[i].Requests) / float64(total)
		all[i].Rest = slices.ContainsFunc(all, func(d busyDirectory) bool { return len(d.Path) > len(below) && strings.HasPrefix(d.Path, below) })
	}
	return all[:min(len(all), mostBusy)]
}

// askBusiest is [busiest] of a whole cluster; nothing if that does not answer.
func askBusiest(ctx context.Context, c cluster, point string) []busyDirectory {
	sources, _ := c.Mounts(ctx)
	report, _ := c.SourceReport(ctx)
	return busiest(sources, report, point)
}

func (s *session) busyLine(d busyDirectory) string {
	where := "in"
	if d.Rest {
		where = "elsewhere in"
	}
	return fmt.Sprintf("%.0f%% %s %s: %d, of which %d listings", 100*d.Share, where, s.name(d.Path), d.Requests, d.Listings)
}
