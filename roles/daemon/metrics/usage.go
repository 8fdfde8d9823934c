package metrics

import (
	"maps"
	"slices"

	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs/link"
)

// FORMERLY Package usage puts into messages what masters and workers count of their requests to under file systems.

// UsageRequests are the counts of all mounts, by the number of the mount.
func UsageRequests(byMount map[int64]link.RequestCounts) (all []*clusterpb.SourceRequests) {
	for _, mount := range slices.Sorted(maps.Keys(byMount)) {
		c := byMount[mount]
		all = append(all, &clusterpb.SourceRequests{
			MountId: mount, Get: c.Get, List: c.List, Head: c.Head, Put: c.Put, Other: c.Other,
			Received: c.Received, Sent: c.Sent, Errors: c.Errors, Throttled: c.Throttled,
		})
	}
	return all
}

// UsageReport is [UsageRequests] of a process, with the busiest directories of each mount, and the time at which it began to count.
func UsageReport(meters *link.Meters) (all []*clusterpb.SourceRequests, sinceMs int64) {
	since, byMount := meters.Counts()
	all = UsageRequests(byMount)
	for _, mount := range all {
		for _, d := range meters.Busiest(mount.MountId) {
			mount.Directories = append(mount.Directories, &clusterpb.DirectoryRequests{Path: []byte(d.Path), Requests: d.Requests, Listings: d.Listings})
		}
	}
	return all, since.UnixMilli()
}
