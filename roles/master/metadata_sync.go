package master

import (
	"time"

	"goosefs/roles/master/metasync"
)

// RefreshesInBackground reports whether the leader compares what is in use with its source by itself, at a sync interval.
func RefreshesInBackground(interval time.Duration) bool { return metasync.MaxAge(interval).Refreshed() }
