package object

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync"

	"goosefs/ufs"
	"goosefs/ufs/link"
)

// FORMERLY Package ranges reads a long listing of keys faster than its pages can follow each other: it guesses where later pages begin, and asks
// for several ranges at once. The reader gets the items of one plain listing, in its order.

const (
	splitAfter  = 10   // pages that are read by one stream
	rangePages  = 3    // that a range is meant to have
	rangeFill   = 0.95 // of those pages, so that an exact guess ends within the last one
	maxAhead    = 64   // pages between the reader and a request
	wasteShare  = 0.4  // requests that may be wasted for each page that has been read
	samplePages = 12   // pages from which the next boundaries are guessed
	learnEvery  = 6    // pages
)

// rangePage is some items of a listing. It may be empty without being the last.
type rangePage[T any] struct {
	Items []T
	Last  bool
}

// rangeStream makes the request for the next page of a listing.
type rangeStream[T any] func(context.Context) (rangePage[T], error)

// rangeSource is a listing that can be begun more than once.
type rangeSource[T any] struct {
	// Open returns a stream of the items after a key, or of all if that is empty. Streams are used concurrently.
	Open func(after string) rangeStream[T]
	Key  func(T) string
	// Splits reports whether the listing may be begun at other keys.
	Splits func() bool
}

// listPlainly yields the pages of a stream. Each is requested when it is wanted.
func listPlainly[T any](ctx context.Context, next rangeStream[T]) iter.Seq2[rangePage[T], error] {
	return func(yield func(rangePage[T], error) bool) {
		for {
			page, err := next(ctx)
			if !yield(page, err) || err != nil || page.Last {
				return
			}
		}
	}
}

// listInRanges yields the pages of a source. It ends after the last one or the first error, and leaves no request behind.
func listInRanges[T any](ctx context.Context, src rangeSource[T]) iter.Seq2[rangePage[T], error] {
	return func(yield func(rangePage[T], error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		l := &lister[T]{src: src, ctx: ctx, answers: make(chan answer[T]), left: make(chan struct{}), budget: ufs.PageBudgetOf(ctx)}
		defer func() { l.budget.Add(-l.charged) }()
		defer l.requests.Wait()
		defer close(l.left)
		defer cancel()
		l.spans = []*keySpan[T]{{stream: src.Open("")}}
		listPlainly(ctx, l.next)(yield)
	}
}

// lister divides the rest of a listing into spans, each with a stream of its own. A span ends where the next one begins.
//
// No item is lost or repeated, whatever the store does with a start key. A span is read beyond its end, and the next one takes over only
// if their items overlap. Otherwise that is dropped, and the earlier span goes on in its place.
//
// Speculation is earned. Requests run at most as far ahead as the reader has come, and start only while it asks for
// a page. A boundary wastes at most one request, so there are only as many as keep the waste below wasteShare. Without room in the
// budget of its context, a listing goes on page by page.
//
// Only the reader's goroutine uses the lister. Requests report through answers.
type lister[T any] struct {
	src      rangeSource[T]
	ctx      context.Context
	answers  chan answer[T]
	left     chan struct{} // closed when the reader has left
	requests sync.WaitGroup
	budget   *ufs.PageBudget
	charged  int // pages

	spans    []*keySpan[T] // the reader is in the first
	read     float64       // pages
	wasted   float64       // requests
	waitedAt float64       // read, when the reader last had to wait
	single   bool          // the store has refused or ignored a start key

	pageSize  int      // the largest so far
	sample    []string // the keys that were read last
	forecast  *forecast
	learnedAt float64
}

type keySpan[T any] struct {
	stream rangeStream[T]
	after  string         // where it begins
	at     string         // the last key that it has received
	pages  []rangePage[T] // received, and not read
	busy   bool
	ended  bool
	err    error
}

type answer[T any] struct {
	span *keySpan[T]
	page rangePage[T]
	err  error
}

// next returns the next page, which ends at a boundary at the latest.
func (l *lister[T]) next(context.Context) (rangePage[T], error) {
	for {
		head := l.spans[0]
		if l.await(head); len(head.pages) == 0 {
			return rangePage[T]{}, head.err
		}
		page, own := head.pages[0], -1
		if len(l.spans) > 1 && !page.Last {
			own = slices.IndexFunc(page.Items, func(item T) bool { return l.src.Key(item) > l.spans[1].after })
		}
		switch {
		case own == 0:
			l.handOver(page.Items)
			continue
		case own > 0:
			page.Items, head.pages[0].Items = page.Items[:own:own], page.Items[own:]
		default:
			head.pages = head.pages[1:]
		}
		l.note(page.Items)
		if !page.Last {
			l.schedule()
		}
		return page, nil
	}
}

// handOver ends the first span, if the second overlaps the items that the first has read beyond its end. If not, it drops the second.
func (l *lister[T]) handOver(beyond []T) {
	successor := l.spans[1]
	if l.await(successor); len(successor.pages) > 0 {
		if joined, ok := join(beyond, successor.pages[0].Items, l.src.Key); ok {
			successor.pages[0].Items = joined
			l.wasted += l.pagesOf(beyond)
			l.spans = slices.Delete(l.spans, 0, 1)
			return
		}
	}
	l.wasted += float64(len(successor.pages) + 1)
	l.spans = slices.Delete(l.spans, 1, 2)
}

// join returns the first page of a span with those items that only its predecessor has seen, as when another program writes meanwhile.
// ok is false unless both are sorted and have a key in common, which proves that nothing lies between them.
func join[T any](beyond, first []T, key func(T) string) (joined []T, ok bool) {
	compare := func(a, b T) int { return strings.Compare(key(a), key(b)) }
	if !slices.IsSortedFunc(beyond, compare) || !slices.IsSortedFunc(first, compare) {
		return nil, false
	}
	var missing []T
	for _, item := range beyond {
		at, found := slices.BinarySearchFunc(first, item, compare)
		if at == len(first) { // a later page may repeat it
			return nil, false
		}
		if ok = ok || found; !found {
			missing = append(missing, item)
		}
	}
	if len(missing) > 0 {
		first = append(missing, first...)
		slices.SortStableFunc(first, compare)
	}
	return first, ok
}

func (l *lister[T]) pagesOf(items []T) float64 {
	return float64(len(items)) / float64(max(1, l.pageSize))
}

// note records items that the reader gets.
func (l *lister[T]) note(items []T) {
	l.read += l.pagesOf(items)
	if l.single || l.read < splitAfter-samplePages/2 {
		return
	}
	for _, item := range items {
		l.sample = append(l.sample, l.src.Key(item))
	}
	l.sample = l.sample[max(0, len(l.sample)-samplePages*l.pageSize):]
}

// await takes the answers that have come, and waits until a span has a page or has failed.
func (l *lister[T]) await(s *keySpan[T]) {
	for {
		select {
		case a := <-l.answers:
			l.receive(a)
			continue
		default:
		}
		if len(s.pages) > 0 || s.ended {
			return
		}
		l.waitedAt = l.read
		l.request(s, link.Demand)
		l.schedule()
		l.receive(<-l.answers)
	}
}

func (l *lister[T]) receive(a answer[T]) {
	s, items := a.span, a.page.Items
	begins := s.after != "" && s.at == s.after
	s.busy, s.ended, s.err = false, a.err != nil || a.page.Last, a.err
	if begins && (a.err != nil || len(items) > 0 && l.src.Key(items[0]) <= s.after) {
		l.single, s.ended = true, true
		return
	}
	if a.err != nil {
		return
	}
	s.pages, l.pageSize = append(s.pages, a.page), max(l.pageSize, len(items))
	if len(items) > 0 {
		s.at = l.src.Key(items[len(items)-1])
	}
}

// request asks for the next page of a span, unless that is under way.
func (l *lister[T]) request(s *keySpan[T], p link.Priority) {
	if s.busy || s.ended {
		return
	}
	s.busy = true
	ctx := link.WithPriority(l.ctx, max(p, link.PriorityOf(l.ctx)))
	l.requests.Go(func() {
		page, err := s.stream(ctx)
		select {
		case l.answers <- answer[T]{s, page, err}:
		case <-l.left:
		}
	})
}

// schedule starts the requests that the reader has earned, nearest first, and divides the spans that look long.
func (l *lister[T]) schedule() {
	window, held := min(maxAhead, l.read-1), 0
	for _, s := range l.spans {
		held += len(s.pages) + 1
	}
	splits, room := l.maySplit(), l.charge()
	defer l.charge()
	for i, distance := 0, 0.0; i < len(l.spans) && held < 2*maxAhead && room > 0; i++ {
		s := l.spans[i]
		if distance += float64(len(s.pages)); distance >= window {
			return
		}
		if i+1 < len(l.spans) && s.at > l.spans[i+1].after {
			continue
		}
		if s.ended {
			return
		}
		if !s.busy {
			room--
		}
		l.request(s, min(link.Priority(i), link.Readahead))
		if splits && distance+rangePages < window && l.wasted+float64(len(l.spans)) <= wasteShare*l.read {
			l.split(i)
		}
		if i+1 < len(l.spans) && l.forecast != nil {
			distance += rangePages * l.forecast.rangesBetween(s.at, l.spans[i+1].after)
		}
	}
}

// charge tells the budget of the pages that are requested and not read, but for one, and returns for how many more it has room.
func (l *lister[T]) charge() (room int) {
	pages := 0
	for _, s := range l.spans {
		pages += len(s.pages)
		if s.busy {
			pages++
		}
	}
	before := l.charged
	l.charged = max(0, pages-1)
	return l.budget.Add(l.charged - before)
}

// maySplit reports whether further boundaries would help, and brings the forecast up to date. They do not help a reader that never waits.
func (l *lister[T]) maySplit() bool {
	if l.single || l.read < splitAfter || l.waitedAt < max(splitAfter/2, l.read-maxAhead) || !l.src.Splits() {
		return false
	}
	if l.read >= l.learnedAt+learnEvery {
		l.forecast, l.learnedAt = newForecast(l.sample, int(rangePages*rangeFill*float64(l.pageSize))), l.read
	}
	return l.forecast != nil
}

// split gives the far part of a span to a new one, if that would get about a range.
func (l *lister[T]) split(i int) {
	boundary, ok := l.forecast.boundary(l.spans[i].at)
	if !ok || i+1 < len(l.spans) && (boundary >= l.spans[i+1].after || l.forecast.rangesBetween(boundary, l.spans[i+1].after) < 0.8) {
		return
	}
	l.spans = slices.Insert(l.spans, i+1, &keySpan[T]{stream: l.src.Open(boundary), after: boundary, at: boundary})
}
