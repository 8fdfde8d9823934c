package writeback

import "goosefs/ufs/uploads"

// way is how the bytes of a file reach its store. The table in docs/internals/architecture.md describes them.
type way uint8

const (
	byJournal way = iota // the leader has them, and makes the one request
	byRelay              // it fetches them from a worker first
	byWorker             // a worker makes the one request, which the leader prepares and confirms
	byParts              // workers make the numbered parts of an upload, and the leader completes that
	byStream             // a worker fills an upload from start to end, and the leader completes that
)

const (
	// mostRelayed is the length of the longest file that is relayed because no worker may make its request. An upload takes three.
	mostRelayed = 1 << 20
	// failuresToRelay is how often a worker's request may fail before the other ways are tried: it alone may be unable to reach the bucket.
	failuresToRelay = 2
)

// situation is all that decides the way of a file.
type situation struct {
	length    int64
	inJournal bool // the masters have its bytes
	early     bool // an upload has parts of it
	partial   bool // the store has bytes of it that the cache lacks
	// incomparable says that only the receipt of an upload can tell a repeated try its result. A folder keeps no token with a file, and
	// the bytes of a version cannot be compared once it has replaced the file that it builds on.
	incomparable bool

	takesParts bool               // the store is a bucket
	conditions uploads.Conditions // of one request, as far as a worker may make that
	failures   int                // of earlier tries
}

func (s situation) way() way {
	single := s.takesParts && s.failures < failuresToRelay && (!s.partial || s.length <= uploads.MinPart)
	switch {
	case s.inJournal || s.length == 0:
		return byJournal
	case s.takesParts && s.early:
		return byParts
	case single && s.conditions == uploads.Checked:
		return byWorker
	case single && s.conditions == uploads.Untested, s.length <= mostRelayed && !s.incomparable:
		return byRelay
	case s.takesParts:
		return byParts
	}
	return byStream
}
