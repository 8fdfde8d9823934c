package worker

import (
	"sync/atomic"
	"time"

	"goosefs/ufs/limit"
	"goosefs/ufs/pool"

	"golang.org/x/sync/semaphore"
)

// mounted is an open under file system, for as long as its mount stays as it is.
type mounted struct {
	pool.Source
	uri       string
	options   map[string]string
	fetching  *semaphore.Weighted // bytes: the mount's share of what is being fetched
	copying   *semaphore.Weighted // the same of what is being copied from other workers
	received  atomic.Int64        // bytes, either way
	throttled atomic.Int32        // flights that wait for the end of the source's limit of requests
	pace      pace
	breaker   limit.Breaker
}

// newBreaker leaves an under file system alone that has failed each of some reads for a moment: an outage of a second or two
// is bridged by repeated calls.
func newBreaker() limit.Breaker {
	return limit.Breaker{Failures: 3, Lasting: 2 * time.Second, Pause: time.Second, Probe: 30 * time.Second}
}
