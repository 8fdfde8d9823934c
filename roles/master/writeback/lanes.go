package writeback

import (
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// lane is a kind of work of which a bounded amount runs at once.
type lane uint8

const (
	smallLane lane = iota // one request or a few
	largeLane             // large files and trees
	fileLane              // removals of files, many in one try
	dirLane               // of directories, likewise
	lanes
)

func laneOf(r *metastore.Record) lane {
	switch {
	case r.Doubted:
		return smallLane
	case r.Kind == metastore.Remove && r.Dir:
		return dirLane
	case r.Kind == metastore.Remove:
		return fileLane
	case r.Bytes() > mostRelayed, r.Kind == metastore.Put && r.Multipart != 0, r.Kind == metastore.RemoveTree, r.Copies:
		return largeLane
	}
	return smallLane
}

// batch is how many records a try of the lane takes.
func (n lane) batch() int {
	if n == fileLane || n == dirLane {
		return ufs.MostRemoved
	}
	return 1
}

// The links of a bucket decide how many requests are in flight, so its lanes only have to keep them supplied. More would make all files end
// late, and a record that has started no longer merges. Other stores, and a bucket that fails, get a fixed number of tries.
const (
	smallTries = 64
	largeTries = 4         // for each worker; also the batches of removals
	fullCharge = 256 << 20 // bytes of a file whose parts fill a link
	// mostTries bounds the leader's goroutines, and the orders that wait for one worker.
	mostTries = 2 * link.MaxRequests
)

// charge is what a record counts for in the large lane.
func charge(r *metastore.Record) int64 {
	switch {
	case laneOf(r) != largeLane:
		return 0
	case r.Bytes() == 0:
		return fullCharge
	}
	return min(r.Bytes(), fullCharge)
}

// hasRoom decides whether another try of a lane may start.
func (q *queue) hasRoom(n lane, workers int) bool {
	workers = max(workers, 1)
	running := len(q.tries[n])
	paced := q.bucket && q.fails == 0 && running < min(workers*link.MaxRequests, mostTries)
	switch n {
	case smallLane:
		return running < smallTries || paced
	case largeLane:
		return running < largeTries*workers || paced && q.sending < int64(workers)*largeTries*fullCharge
	}
	return running < largeTries
}
