package shell

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"goosefs/client"
)

// mostBusy is how many directories a report names.
const mostBusy = 3

// busyDirectory is the requests that a directory, with all below it, has caused at its source. Those of a deeper one in the same report are
// not included.
type busyDirectory struct {
	Path     string  `json:"path"`
	Requests int64   `json:"requests"`
	Listings int64   `json:"listings"`
	Share    float64 `json:"share"` // of the requests about all directories, from 0 to 1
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
	all = all[:min(len(all), mostBusy)]
	for i := range all {
		all[i].Share = float64(all[i].Requests) / float64(total)
	}
	return all
}

// askBusiest is [busiest] of a whole cluster; nothing if that does not answer.
func askBusiest(ctx context.Context, c cluster, point string) []busyDirectory {
	sources, _ := c.Mounts(ctx)
	report, _ := c.SourceReport(ctx)
	return busiest(sources, report, point)
}

func (s *session) busyLine(d busyDirectory) string {
	return fmt.Sprintf("%.0f%% in %s: %d, of which %d listings", 100*d.Share, s.name(d.Path), d.Requests, d.Listings)
}
