package client

import (
	"math"
	"slices"
)

// pageSize is the unit of what is fetched ahead. It is as much as a worker sends in one message.
const pageSize = 1 << 20

const (
	runsKept  = 4            // readers of one handle that are told apart
	runsBegin = 2            // reads in a row that make a sequence
	nearBegin = 256 << 10    // how far a read may fall short of or overshoot where the last one ended, at first
	nearLater = pageSize     // and in a sequence
	overtaken = 4 * pageSize // how far apart the reads are that the kernel has under way for one reader
)

// window decides what readers of a file will want next. It only decides: no locks, no clock, no I/O.
//
// A reader is sequential when it reads on about where it left off: the kernel asks for pieces of 128 KiB, several at a
// time, and they overtake each other. The longer it goes on, the further ahead of it is fetched. Several threads may
// read one handle in different places, so a few such runs are told apart; whoever reads here and there makes runs of
// one read each, which cost nothing.
type window struct {
	length int64 // of the file
	ahead  int64 // at most, pages, of all runs
	most   int64 // bytes that were read in one sequence from the start
	runs   []run // the last used first
}

// run is a sequence of reads.
type run struct {
	next       int64 // where it left off
	bytes      int64 // read so far
	hits       int   // reads that went on where the one before ended
	first, end int64 // pages that it wants, if it is a sequence
	fromStart  bool  // it began at the start of the file, or continues a run that did
}

func newWindow(length, ahead int64) window {
	return window{length: length, ahead: max(0, ahead/pageSize)}
}

// read notes a read of n bytes from off. It returns the pages first ≤ i < end that should be here or on the way, and
// how many of them are ahead of the read. There are none if the read is no part of a sequence: then just its bytes
// should be fetched.
func (w *window) read(off, n int64) (first, end, beyond int64) {
	r := w.takeRun(off)
	before := r.bytes
	if reached := off + n; reached > r.next {
		r.bytes += reached - r.next
		r.next = reached
		r.hits++
	}
	if r.hits > runsBegin && r.fromStart {
		w.most = max(w.most, r.bytes)
	}
	if w.ahead > 0 && r.hits > runsBegin {
		r.first = off / pageSize
		r.end = (off + n + pageSize - 1) / pageSize
		beyond = min(w.ahead/w.sequences(r), 2*before/pageSize)
		beyond = max(0, min(beyond, (w.length+pageSize-1)/pageSize-r.end))
		r.end += beyond
	}
	w.runs = slices.Insert(w.runs, 0, r)
	return r.first, r.end, beyond
}

// A run that begins in the middle of a file may be a column or a sample, and end at any moment. All that is fetched ahead of it
// must not exceed what its program has read.
const (
	kernelAhead  = 2 * pageSize  // of a run may be the kernel's readahead
	longRun      = 16 * pageSize // from here on, a worker may fetch up to its next segment border
	briefReads   = 16            // that may fetch just their bytes, though they are a sequence
	workerFactor = 4             // a worker that lends a descriptor fetches up to so many times the readahead that it is asked for
)

// warranted is how many bytes may be fetched ahead of the last read, and whether a worker may round that up.
func (w *window) warranted() (bytes int64, rounded bool) {
	last := w.runs[0]
	if last.fromStart {
		return math.MaxInt64, true
	}
	return max(0, last.bytes-kernelAhead), last.bytes >= longRun
}

// brief reports whether the last read is one of a few in the middle of a file, such as those of a footer. Whole pages would
// cost many times their bytes.
func (w *window) brief() bool {
	last := w.runs[0]
	return !last.fromStart && last.bytes < pageSize && last.hits <= briefReads
}

// jumped says that the last read went on where none had ended, and was not merely overtaken by others of a sequence.
func (w *window) jumped() bool {
	last := w.runs[0]
	return last.hits == 1 && !slices.ContainsFunc(w.runs[1:], func(r run) bool {
		return r.hits > runsBegin && max(r.next-last.next, last.next-r.next) <= overtaken
	})
}

// takeRun finds the run that a read at off belongs to, or begins one, and takes it out of the list. A file is read from
// its start as a rule, so a run that begins there is a sequence at once.
func (w *window) takeRun(off int64) run {
	for i, r := range w.runs {
		near := int64(nearBegin)
		if r.hits > runsBegin {
			near = nearLater
		}
		if off >= r.next-near && off <= r.next+near {
			w.runs = slices.Delete(w.runs, i, i+1)
			return r
		}
	}
	r := run{next: off}
	r.fromStart = off == 0 || slices.ContainsFunc(w.runs, func(o run) bool {
		return o.fromStart && o.bytes > pageSize && max(o.next-off, off-o.next) <= overtaken
	})
	if len(w.runs) == runsKept {
		w.runs = w.runs[:runsKept-1]
	}
	if off == 0 {
		r.hits = runsBegin
	}
	return r
}

// sequences is how many runs share what may be fetched ahead: r and those in the list.
func (w *window) sequences(r run) int64 {
	n := int64(1)
	for _, other := range w.runs {
		if other.hits > runsBegin {
			n++
		}
	}
	return n
}

// wants says whether page i is in some run's window, or was just read: reads may come a little late.
func (w *window) wants(i int64) bool {
	return slices.ContainsFunc(w.runs, func(r run) bool { return r.first-1 <= i && i < r.end })
}
