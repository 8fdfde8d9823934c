package jobs

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/workers"
)

const (
	tries     = 4                // of a piece
	failovers = 2                // of those, on other workers
	pause     = time.Second      // before the second one; four times as long before each next
	silence   = 15 * time.Second // without a word of an order, its worker is taken not to be at it
	orders    = 8                // that one worker has at once
	credit    = 100 * time.Millisecond
	maxPiece  = 64 << 20 // bytes
)

// loadLimits of a load.
type loadLimits struct {
	Files     int   // that are begun and not done, or wait for one before them that is not
	Batch     int   // pieces in one order
	Bandwidth int64 // bytes a second; 0: any
}

// PieceSize is how many bytes a piece has at most: few where they are to come slowly, so that they come steadily.
func (l loadLimits) PieceSize() int64 {
	if l.Bandwidth == 0 {
		return maxPiece
	}
	return min(maxPiece, max(1<<20, l.Bandwidth/2>>20<<20))
}

// loadFile is one that is loaded.
type loadFile struct {
	Path   string
	Length int64
	Info   *clusterpb.FileSource
	Again  bool // it was counted before: it moves neither the counts nor the cursor

	left    int    // pieces
	cached  bool   // before the load came to it
	failure string // why it is not
}

// loadPiece is what one worker is to load.
type loadPiece struct {
	File   *loadFile
	Range  *workers.LoadRange
	Worker int64 // that it was given to last; 0: none

	tries     int
	failedOn  [failovers]int64 // by try: the worker that could not read its source, or 0
	notBefore time.Time
	settling  bool // the worker has done its part, and the master has not
}

// Others are the workers besides its own that have, or load, the same range.
func (p *loadPiece) Others() []int64 {
	return slices.DeleteFunc(slices.Clone(p.Range.Workers), func(w int64) bool { return w == p.Worker })
}

// loadOrder is what a worker is told at once.
type loadOrder struct {
	ID     int64
	Worker int64
	Pieces []*loadPiece // nil where one is over

	left  int
	heard time.Time
}

// fileLoad knows how far the load of a tree is, and what each worker is to be told next. It only decides: the leader tells it what there
// is, what came of its orders, and the time. It is used by one goroutine at a time.
type fileLoad struct {
	limits  loadLimits
	window  []*loadFile // that are not logged, in the order of the tree
	done    metastore.JobProgress
	now     metastore.JobProgress  // done, and what is done behind it
	queues  map[int64][]*loadPiece // by worker
	later   map[int64][]*loadPiece // to be tried again, by worker
	homes   []*loadPiece           // whose worker is gone
	orders  map[int64]*loadOrder
	failing map[int64]bool // workers that could not read the source of their last piece
	last    int64          // order
	free    time.Time
	Workers map[int64]*pieceTask
}

// pieceTask is what one worker did.
type pieceTask struct {
	Pieces, Bytes int64
	Pending       int64
}

// newLoad goes on with a load that is so far. Its orders have numbers above last, which no earlier leader gave to any.
func newLoad(limits loadLimits, done metastore.JobProgress, last int64) *fileLoad {
	return &fileLoad{
		limits: limits, done: done, now: done, last: last, failing: make(map[int64]bool),
		queues: make(map[int64][]*loadPiece), later: make(map[int64][]*loadPiece), orders: make(map[int64]*loadOrder), Workers: make(map[int64]*pieceTask),
	}
}

// Room says whether the next file may be added.
func (l *fileLoad) Room() bool { return len(l.window) < l.limits.Files }

// Idle says whether all files that were added are done.
func (l *fileLoad) Idle() bool { return len(l.window) == 0 }

// Done is the progress to be logged: up to the first file that is not done.
func (l *fileLoad) Done() metastore.JobProgress { return l.done }

// Now is the progress to be shown.
func (l *fileLoad) Now() metastore.JobProgress { return l.now }

// Add adds the next file in the order of the tree. Without ranges it is cached already.
func (l *fileLoad) Add(f *loadFile, ranges []workers.LoadRange) {
	f.cached = len(ranges) == 0
	l.window = append(l.window, f)
	for i := range ranges {
		r := &ranges[i]
		for _, w := range r.Workers {
			l.queues[w] = append(l.queues[w], &loadPiece{File: f, Range: r, Worker: w})
			f.left++
		}
		if len(r.Workers) == 0 {
			l.homes = append(l.homes, &loadPiece{File: f, Range: r})
			f.left++
		}
	}
	if f.left == 0 {
		l.end(f)
	}
}

// Fail adds a file, or a directory, that cannot even be begun.
func (l *fileLoad) Fail(path, reason string) {
	f := &loadFile{Path: path, failure: reason}
	l.window = append(l.window, f)
	l.end(f)
}

// end counts a file that is done, and moves on what is to be logged.
func (l *fileLoad) end(f *loadFile) {
	f.left = 0
	count(&l.now, f)
	for len(l.window) > 0 && l.window[0].left == 0 {
		count(&l.done, l.window[0])
		if !l.window[0].Again {
			l.done.Cursor = l.window[0].Path
		}
		l.window[0] = nil
		l.window = l.window[1:]
	}
}

func count(p *metastore.JobProgress, f *loadFile) {
	switch {
	case f.Again:
	case f.failure != "":
		p.Failed++
		if len(p.Failures) < metastore.JobFailures {
			p.Failures = append(slices.Clip(p.Failures), metastore.JobFailure{Path: f.Path, Reason: f.failure})
		}
	case f.cached:
		p.CachedFiles++
		p.CachedBytes += f.Length
	default:
		p.Files++
		p.Bytes += f.Length
	}
}

// Next is the next order for a worker; nil: none now. more says whether more files may come: a worker that is busy then waits for
// a whole batch.
func (l *fileLoad) Next(worker int64, more bool, now time.Time) *loadOrder {
	l.retry(worker, now)
	queue, task := l.queues[worker], l.task(worker)
	busy := 0
	for _, o := range l.orders {
		if o.Worker == worker {
			busy++
		}
	}
	if len(queue) == 0 || busy >= orders || busy > 0 && more && l.Room() && len(queue) < l.limits.Batch || now.Before(l.free) {
		return nil
	}
	l.last++
	o := &loadOrder{ID: l.last, Worker: worker, heard: now}
	var bytes int64
	for len(queue) > 0 && len(o.Pieces) < l.limits.Batch && (bytes == 0 || bytes+queue[0].Range.Len <= l.limits.PieceSize()) {
		o.Pieces = append(o.Pieces, queue[0])
		bytes += queue[0].Range.Len
		queue = queue[1:]
	}
	l.queues[worker] = queue
	o.left = len(o.Pieces)
	task.Pending += int64(o.left)
	l.orders[o.ID] = o
	if l.limits.Bandwidth > 0 {
		if late := now.Add(-credit); l.free.Before(late) {
			l.free = late
		}
		l.free = l.free.Add(time.Duration(float64(bytes) / float64(l.limits.Bandwidth) * float64(time.Second)))
	}
	return o
}

func (l *fileLoad) task(worker int64) *pieceTask {
	if l.Workers[worker] == nil {
		l.Workers[worker] = &pieceTask{}
	}
	return l.Workers[worker]
}

// retry queues what has waited long enough to be tried again.
func (l *fileLoad) retry(worker int64, now time.Time) {
	l.later[worker] = slices.DeleteFunc(l.later[worker], func(p *loadPiece) bool {
		if now.Before(p.notBefore) {
			return false
		}
		l.queues[worker] = append(l.queues[worker], p)
		return true
	})
}

// Hear notes that the worker of an order is at it. It is false if nobody waits for that any more.
func (l *fileLoad) Hear(order int64, now time.Time) bool {
	o := l.orders[order]
	if o == nil {
		return false
	}
	o.heard = now
	return true
}

// Expects says whether an order is not over.
func (l *fileLoad) Expects(order int64) bool { return l.orders[order] != nil }

// Settle notes that a worker has done its part of a piece, or failed. Nobody else gets it before End. It is false if nobody waits for
// that any more.
func (l *fileLoad) Settle(order int64, index int) bool {
	o := l.orders[order]
	if o == nil || index < 0 || index >= len(o.Pieces) || o.Pieces[index] == nil || o.Pieces[index].settling {
		return false
	}
	o.Pieces[index].settling = true
	return true
}

// End tells what came of a piece of an order: failure is empty if it is cached. One that fails is tried again, unless that is
// in vain.
func (l *fileLoad) End(order int64, index int, failure string, inVain bool, now time.Time) {
	o := l.orders[order]
	if o == nil || index < 0 || index >= len(o.Pieces) || o.Pieces[index] == nil {
		return
	}
	p := o.Pieces[index]
	l.take(o, index)
	p.settling = false
	f := p.File
	if p.tries++; failure != "" && !inVain && p.tries < tries && f.failure == "" {
		p.notBefore = now.Add(pause << (2 * (p.tries - 1)))
		l.later[o.Worker] = append(l.later[o.Worker], p)
		return
	}
	if failure != "" {
		f.failure = cmp.Or(f.failure, failure)
	} else {
		delete(l.failing, o.Worker)
		l.task(o.Worker).Pieces++
		l.task(o.Worker).Bytes += p.Range.Len
	}
	l.over(p)
}

// FailOver gives a piece to another worker, after its own could not read the source. That counts as a try. choose names a worker that is not
// excluded, or none by a number below 1. Workers whose last piece failed so come last. If FailOver returns false, the caller ends the piece.
func (l *fileLoad) FailOver(order int64, index int, choose func(p *loadPiece, excluded []int64) int64) bool {
	o := l.orders[order]
	if o == nil || index < 0 || index >= len(o.Pieces) || o.Pieces[index] == nil {
		return false
	}
	p := o.Pieces[index]
	if l.failing[o.Worker] = true; p.tries >= failovers || p.File.failure != "" {
		return false
	}
	excluded := slices.Concat(p.failedOn[:p.tries], p.Range.Workers)
	w := choose(p, slices.AppendSeq(slices.Clip(excluded), maps.Keys(l.failing)))
	if w <= 0 {
		w = choose(p, excluded)
	}
	if w <= 0 {
		return false
	}
	l.take(o, index)
	p.failedOn[p.tries] = o.Worker
	p.tries, p.settling = p.tries+1, false
	l.assign(p, w)
	return true
}

func (l *fileLoad) assign(p *loadPiece, worker int64) {
	p.Range.Workers = append(p.Others(), worker)
	p.Worker = worker
	l.queues[worker] = append(l.queues[worker], p)
}

func (l *fileLoad) over(p *loadPiece) {
	if p.File.left--; p.File.left == 0 {
		l.end(p.File)
	}
}

// take takes a piece out of its order.
func (l *fileLoad) take(o *loadOrder, index int) {
	o.Pieces[index] = nil
	l.task(o.Worker).Pending--
	if o.left--; o.left == 0 {
		delete(l.orders, o.ID)
	}
}

// Desert takes back what workers have that serves says are gone, and orders that nothing was heard of for long. Homeless has it.
func (l *fileLoad) Desert(serves func(worker, order int64) bool, now time.Time) {
	for _, id := range slices.Sorted(maps.Keys(l.orders)) {
		if o := l.orders[id]; !serves(o.Worker, o.ID) || now.Sub(o.heard) > silence {
			l.Return(o)
		}
	}
	for _, waiting := range []map[int64][]*loadPiece{l.queues, l.later} {
		for _, w := range slices.Sorted(maps.Keys(waiting)) {
			if len(waiting[w]) > 0 && !serves(w, 0) {
				l.homes = append(l.homes, waiting[w]...)
				delete(waiting, w)
			}
		}
	}
}

// Return takes back an order that its worker did not get, or does not obey.
func (l *fileLoad) Return(o *loadOrder) {
	for i, p := range o.Pieces {
		if p != nil && !p.settling {
			l.take(o, i)
			l.homes = append(l.homes, p)
		}
	}
}

// House gives the pieces that have no worker to those that choose names: 0 is nobody now, and a negative one nobody ever, for
// enough others have the range.
func (l *fileLoad) House(choose func(p *loadPiece) int64) {
	homeless := l.homes
	l.homes = nil
	for _, p := range homeless {
		switch w := choose(p); {
		case w > 0:
			l.assign(p, w)
		case w < 0:
			l.over(p)
		default:
			l.homes = append(l.homes, p)
		}
	}
}
