package metrics

import (
	"maps"
	"slices"
	"strconv"

	"goosefs/ufs/link"
)

// Requests tells what a process asked of under file systems, by the number of the mount. The leading master tells which path each
// number is: see goosefs_mount_info.
func (p *Page) Requests(byMount map[int64]link.RequestCounts) {
	for _, id := range slices.Sorted(maps.Keys(byMount)) {
		mount, c := strconv.FormatInt(id, 10), byMount[id]
		for _, m := range []struct {
			name  string
			count int64
		}{{"get", c.Get}, {"head", c.Head}, {"list", c.List}, {"put", c.Put}, {"other", c.Other}} {
			p.Counter("goosefs_ufs_requests_total", "Requests to an under file system, repeated ones among them.", float64(m.count), "mount", mount, "method", m.name)
		}
		p.Counter("goosefs_ufs_received_bytes_total", "Bytes that an under file system sent.", float64(c.Received), "mount", mount)
		p.Counter("goosefs_ufs_sent_bytes_total", "Bytes that were sent to an under file system.", float64(c.Sent), "mount", mount)
		p.Counter("goosefs_ufs_errors_total", "Requests without an answer, or with one that says nothing of an object.", float64(c.Errors), "mount", mount)
		p.Counter("goosefs_ufs_throttled_total", "Answers of an under file system that asked for fewer requests.", float64(c.Throttled), "mount", mount)
	}
}
