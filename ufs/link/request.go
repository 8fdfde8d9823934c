package link

// Priority says who waits for a request.
type Priority int

// The priorities, highest first.
const (
	Demand    Priority = iota // a program waits
	Readahead                 // a sequential reader is about to
	Prefetch                  // a program is expected to want the answer at some time
	Bulk                      // a job has many such requests
)

// Class is the rank of a request in the queues. It follows the priority, but small requests of demand go before large ones.
type Class int

const (
	smallDemand Class = iota
	largeDemand
	readahead
	prefetch
	bulk

	// Classes is the number of classes.
	Classes
)

// smallRequest is the largest read that a kernel passes on in one piece.
const smallRequest = 1 << 20

// ClassOf returns the class of a request for size bytes.
func ClassOf(p Priority, size int64) Class {
	if p == Demand && size <= smallRequest {
		return smallDemand
	}
	return Class(p + 1)
}

func (c Class) demand() bool { return c <= largeDemand }

// Kind says what a request does, and so which window it takes and when it counts as stalled.
type Kind int

// The kinds of requests.
const (
	Read     Kind = iota // gets bytes that another request can continue
	Lookup               // gets metadata, which the source may have to search for
	Page                 // is a lookup in a listing, on which the source may work for long
	Stream               // gets something that is costly to ask for again, or has no other way to take
	Change               // may take effect even after it was given up
	Assemble             // is a change for which the source copies many bytes before it answers
	kinds
)

type direction int

const (
	down direction = iota
	up
	directions
)

func (k Kind) direction() direction {
	if k >= Change {
		return up
	}
	return down
}
