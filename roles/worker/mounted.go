package worker

import (
	"math"
	"time"

	"goosefs/roles/worker/internal/fill"
	"goosefs/ufs/limit"
	"goosefs/ufs/pool"
	"goosefs/wire/clusterpb"
)

// mounted is an open under file system, for as long as its mount stays as it is.
type mounted struct {
	pool.Source
	uri     string
	options map[string]string
	breaker limit.Breaker

	toSource, toPeers, toParts fill.Link
}

const (
	peerFlights  = 32        // of speculation, from other workers: gRPC buffers each stream
	minReadahead = 4         // flights, however tight the source's limits are
	readSize     = 256 << 10 // by which a flight of readahead delays others under a limit of bandwidth
)

func newMounted(reply *clusterpb.FileSource, meters *limit.Meters) *mounted {
	m, id := &mounted{uri: reply.GetUfs(), options: reply.GetOptions(), breaker: newBreaker()}, reply.GetMountId()
	m.toPeers.Kind, m.toParts.Kind = fill.Peer, fill.Parts
	m.toPeers.Spare = func(fill.Priority, int64) int { return peerFlights }
	m.toSource.Refusals = func() int64 { return meters.Throttled(id) }
	m.toSource.Spare = func(p fill.Priority, size int64) int {
		switch p {
		case fill.Readahead:
			return max(minReadahead, meters.Spare(id, readSize))
		case fill.Prefetch:
			return meters.Spare(id, size)
		}
		return math.MaxInt // a load may use up the limits
	}
	return m
}

// newBreaker leaves an under file system alone that has failed each of some reads for a moment: an outage of a second or two
// is bridged by repeated calls.
func newBreaker() limit.Breaker {
	return limit.Breaker{Failures: 3, Lasting: 2 * time.Second, Pause: time.Second, Probe: 30 * time.Second}
}
