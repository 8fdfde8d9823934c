package reader

import (
	"path"
	"slices"
	"sync"
)

const (
	smallFile  = 1 << 20 // is fetched by one request
	maxRuns    = 128     // of one file that are told apart
	activeFor  = 32      // reads of the file, for which a run has a share of the buffer
	maxSlack   = 8 << 20 // by which a read may miss the end of a run
	hintFactor = 48      // the longest readahead, in buffers
	minHint    = 1 << 20

	kernelAhead = 3 << 20   // of a run may be one read of the program and the kernel's readahead
	header      = 256 << 10 // a shorter run from the start says nothing of the rest of the file
	startGain   = 16        // times a run from the start is read ahead
	longRun     = 3 << 20   // more than a sample
	wholeAfter  = 3         // long runs, not in the order of the file
	wholeGain   = 32        // times their bytes are prefetched
	wholePart   = 4         // of a file, read out of order in runs of any length
)

// pattern decides from the reads of a file what will be read next. It has no lock, clock or I/O.
//
// A run is reads that each begin about where the last one ended: those of the kernel overtake each other, and several programs may
// share the bytes among them. A lone read is exact, and nothing is fetched beyond it. A run earns readahead by its own length, so what is
// fetched in vain is bounded by what was used. Long runs out of order, as of a mapped model, earn the whole file in the same way.
type pattern struct {
	length int64
	limit  int64 // of readahead
	habit  habit

	runs      []*run // the one read last at the end
	reads     int64
	bytes     int64 // read
	fromStart int64 // the longest run from the start
	back      int   // runs that began before the previous one

	long, longBytes int64 // runs in the middle that are longer than a sample
	lastLong        int64 // where the latest of them began
	shuffled        bool  // one began before the previous one
	wholeHint       hint
}

type run struct {
	start, end int64
	credit     int64 // bytes that were read, less half of those that were skipped
	largest    int64 // read
	until      int64 // where the program has said that it ends; 0: unknown
	used       int64 // pattern.reads at its last read
	active     bool  // the read before that was recent, too
	long       bool
	hint       hint
}

func (r *run) expected() bool { return r.until >= r.end }

// reaches reports whether a read continues the run.
func (r *run) reaches(off, n int64) bool {
	slack := min(max(r.credit/2, r.largest, n), maxSlack)
	return off <= r.end+slack && off+n >= r.end-slack
}

func (p *pattern) expect(off, n int64) {
	p.runs = append(p.runs[max(0, len(p.runs)+1-maxRuns):], &run{start: off, end: off, until: off + n, used: p.reads})
}

// read adds a read to its run, and merges the runs that it joins.
func (p *pattern) read(off, n int64) (r *run) {
	p.reads++
	p.bytes += n
	backward := len(p.runs) > 0 && off < p.runs[len(p.runs)-1].start
	p.runs = slices.DeleteFunc(p.runs, func(other *run) bool {
		if !other.reaches(off, n) {
			return false
		}
		if r == nil || other.credit > r.credit {
			r, other = other, r
		}
		if other != nil {
			r.start, r.end, r.until, r.credit = min(r.start, other.start), max(r.end, other.end), max(r.until, other.until), r.credit+other.credit
		}
		return true
	})
	if r == nil {
		if r = (&run{start: off, end: off, used: p.reads}); backward {
			p.back++
		}
	}
	skipped := max(0, off-r.end)
	r.start, r.end, r.largest = min(r.start, off), max(r.end, off+n), max(r.largest, n)
	r.credit = min(max(r.credit+n-skipped/2, n), r.end-r.start)
	r.active, r.used = p.reads-r.used <= activeFor, p.reads
	p.runs = append(p.runs[max(0, len(p.runs)+1-maxRuns):], r)

	switch {
	case r.start == 0:
		p.fromStart = max(p.fromStart, r.credit)
	case r.long:
		p.longBytes += n
	case r.credit > longRun && !r.expected():
		p.shuffled = p.shuffled || r.start < p.lastLong
		r.long, p.long, p.longBytes, p.lastLong = true, p.long+1, p.longBytes+r.credit, r.start
	}
	return r
}

// ahead returns how many bytes behind a run are expected to be read.
func (p *pattern) ahead(r *run) int64 {
	n := r.credit - min(kernelAhead, 4*r.largest)
	switch {
	case r.expected():
		n = r.until - r.end
	case r.start > 0 || p.habit.parts:
	case p.length <= smallFile:
		n = p.length
	case r.credit >= header:
		n = max(n, startGain*(r.credit-header))
		if 2*r.credit > r.end { // it still reads most of what it passes
			n = max(n, 2*p.habit.streamed-r.end)
		}
	}
	return max(0, min(n, p.limit, p.length-r.end))
}

// buffer returns how many of those bytes should be in this process, if the active runs share limit.
func (p *pattern) buffer(r *run, ahead, limit int64) int64 {
	if ahead == 0 || !r.active {
		return 0
	}
	if !r.expected() && p.length > smallFile {
		ahead = min(ahead, 2*r.credit)
	}
	var sharers int64
	for _, other := range p.recent() {
		if other == r || other.credit > other.largest {
			sharers++
		}
	}
	return min(ahead, limit/sharers)
}

func (p *pattern) recent() []*run {
	first := len(p.runs)
	for first > 0 && p.reads-p.runs[first-1].used <= activeFor {
		first--
	}
	return p.runs[first:]
}

// wants reports whether a recent run may still read from [off, end). Reads may come a little late.
func (p *pattern) wants(off, end, limit int64) bool {
	return slices.ContainsFunc(p.recent(), func(r *run) bool { return end > r.end-2*r.largest && off < r.end+limit })
}

// whole returns how much of the file a reader in no order has earned.
func (p *pattern) whole() int64 {
	switch model := p.shuffled && p.long >= wholeAfter; {
	case p.limit <= 0:
	case p.back >= wholeAfter && p.bytes >= p.length/wholePart, model && wholeGain*p.longBytes >= p.length/2:
		return p.length
	case model:
		return wholeGain * p.longBytes
	}
	return 0
}

// hint is the state of the hints of one run. Each names the whole window again, so one that was lost or cut short needs no repair.
type hint struct {
	pending bool
	asked   int64 // the end of the last one
	repeat  int64 // the position from which the next is due
	limited bool  // the workers granted less than half
	refused bool  // or nothing
}

// due reports whether a window has moved or grown enough for another hint.
func (h *hint) due(off, end, length int64) bool {
	grown := end > h.asked && (end == length || end-h.asked >= (h.asked-off)/2)
	return !h.pending && end > off && (off >= h.repeat || grown && !h.limited)
}

func (h *hint) answered(off, reached, length int64) {
	step := int64(minHint)
	if reached == length || reached <= off {
		step = 2 * maxSlack
	}
	h.pending, h.repeat = false, off+max(step, (reached-off)/4)
	h.limited, h.refused = 2*(reached-off) < h.asked-off, reached <= off
}

const (
	habitPart = 3    // who reads a third of a file counts as reading all of it
	habitSure = 2    // files that it takes to change a habit
	maxHabits = 4096 // directories; then all are forgotten
)

// habit is how the earlier files of a tree were read.
type habit struct {
	parts    bool  // readers take small parts, such as footers, so speculation from the start of a file was wasted
	streamed int64 // the length of the last file in this very directory, if it was read from start to end
	score    int   // below 0: parts
	earned   int   // opens that may start readahead: one for each file of the latest series that was streamed
}

// habits are those of all trees. The zero value expects whole files everywhere. Files up to the size of a header do not count: they are
// as cheap to fetch whole as in part.
type habits struct {
	mu    sync.Mutex
	byDir map[string]habit
}

// note takes how many bytes a reader took of a file, and how many in one run from its start.
func (h *habits) note(dir string, length, taken, fromStart int64) {
	if length <= header || taken == 0 {
		return
	}
	step, streamed := 1, int64(0)
	if taken*habitPart < length {
		step = -1
	}
	if fromStart >= length-length/4 {
		streamed = length
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byDir == nil || len(h.byDir) >= maxHabits {
		h.byDir = make(map[string]habit)
	}
	for below := ""; dir != below; below, dir, streamed = dir, path.Dir(dir), 0 {
		score := min(max(h.byDir[dir].score+step, -habitSure), habitSure-1)
		next := habit{parts: score < 0, streamed: streamed, score: score}
		if streamed > 0 {
			next.earned = h.byDir[dir].earned + 1
		}
		h.byDir[dir] = next
	}
}

// spend returns how many bytes of a file may be fetched while it is being opened, which saves the next shard a round trip.
func (h *habits) spend(dir string) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	found := h.byDir[dir]
	if found.earned == 0 {
		return 0
	}
	found.earned--
	h.byDir[dir] = found
	return found.streamed
}

// of returns the habit of the nearest directory in or below which files were read.
func (h *habits) of(dir string, length int64) habit {
	if length <= header {
		return habit{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for below := ""; dir != below; below, dir = dir, path.Dir(dir) {
		if found, known := h.byDir[dir]; known && below == "" {
			return found
		} else if known {
			return habit{parts: found.parts}
		}
	}
	return habit{}
}
