package wire

import "goosefs/internal/wire/clusterpb"

// FORMERLY Package hits defines hits and misses, for every place that shows them.
//
// A miss is a byte that a source sent for a reader, on demand or ahead of it. Hits are the bytes that programs read beyond those: what
// the cache saved. So readahead makes no hits, and readahead that nobody takes costs some. What a load job fetches is no miss. What the
// kernel serves by itself, from its pages or by passthrough, is neither.

// The metrics in which clients report what they read from the disk of a worker on their host. The leader lists them behind "Client.".
const (
	LocalMetric       = "BytesReadLocal"
	PassthroughMetric = "BytesReadPassthrough" // the part of LocalMetric that is only an upper bound
)

// Hits are bytes.
type Hits struct {
	Read        int64 // by programs
	Misses      int64
	Wasted      int64 // of readahead, which its reader left
	Passthrough int64 // at most; not in Read
}

// HitsOfWorker returns what a worker has counted.
func HitsOfWorker(c *clusterpb.Counters) Hits {
	return Hits{Read: c.GetBytesSent(), Misses: c.GetBytesFromUfs() - c.GetBytesLoaded(), Wasted: c.GetBytesWasted()}
}

// HitsOfClients returns what passed no worker, from the leader's metrics.
func HitsOfClients(metrics map[string]int64) Hits {
	unseen := metrics["Client."+PassthroughMetric]
	return Hits{Read: max(0, metrics["Client."+LocalMetric]-unseen), Passthrough: unseen}
}

// Plus adds two counts.
func (c Hits) Plus(o Hits) Hits {
	return Hits{c.Read + o.Read, c.Misses + o.Misses, c.Wasted + o.Wasted, c.Passthrough + o.Passthrough}
}

// Hits returns the bytes that the cache saved.
func (c Hits) Hits() int64 { return max(0, c.Read-c.Misses) }

// Ratio returns the share of hits, and whether anything was read.
func (c Hits) Ratio() (ratio float64, ok bool) {
	if c.Misses == 0 {
		return 1, c.Read+c.Passthrough > 0
	}
	return float64(c.Hits()) / float64(c.Hits()+c.Misses), true
}

// HitLedger counts hits period by period. A miss is often fetched in one period and read in a later one. The zero value is ready.
type HitLedger struct{ unread int64 }

// Hits returns those of the next period.
func (l *HitLedger) Hits(read, misses int64) int64 {
	c := Hits{Read: read, Misses: l.unread + misses}
	l.unread = max(0, c.Misses-read)
	return c.Hits()
}
