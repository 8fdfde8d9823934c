package writeback

import (
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/ufs/link"
)

// outage is the time for which the tries of a mount have found its store out of reach.
type outage struct{ first, last time.Time }

// extend notes such a try, and returns how long the outage has lasted. One that no try has seen for long is another.
func (o *outage) extend(now time.Time) time.Duration {
	if now.Sub(o.last) > 2*mostPause {
		o.first = now
	}
	o.last = now
	return now.Sub(o.first)
}

// patienceFor decides how long a try waits for the store. A held record gets one try, so that waits out an outage. Any other fails
// soon, which shows the cause in reports, and the log repeats it. So does a copy, whose caller has another way.
func (l *Log) patienceFor(records []*metastore.Record) link.Patience {
	if !slices.ContainsFunc(records, func(r *metastore.Record) bool { return r.Held != "" && !r.Doubted && !r.IsCopy() }) {
		return link.Patience{}
	}
	return link.Patience{Deadline: l.OutageWait, BriefChanges: records[0].Kind != metastore.Put && records[0].Kind != metastore.Mkdir}
}
