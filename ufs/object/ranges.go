package object

import (
	"context"
	"iter"
	"math/big"
	"slices"
	"strings"
	"sync"

	"goosefs/ufs"
	"goosefs/ufs/link"
)

// listInRanges reads a long listing of keys faster than its pages can follow each other: it guesses where later pages begin, and asks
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
		l := &rangeLister[T]{src: src, ctx: ctx, answers: make(chan answer[T]), left: make(chan struct{}), budget: ufs.PageBudgetOf(ctx)}
		defer func() { l.budget.Add(-l.charged) }()
		defer l.requests.Wait()
		defer close(l.left)
		defer cancel()
		l.spans = []*keySpan[T]{{stream: src.Open("")}}
		listPlainly(ctx, l.next)(yield)
	}
}

// rangeLister divides the rest of a listing into spans, each with a stream of its own. A span ends where the next one begins.
//
// No item is lost or repeated, whatever the store does with a start key. A span is read beyond its end, and the next one takes over only
// if their items overlap. Otherwise that is dropped, and the earlier span goes on in its place.
//
// Speculation is earned. Requests run at most as far ahead as the reader has come, and start only while it asks for
// a page. A boundary wastes at most one request, so there are only as many as keep the waste below wasteShare. Without room in the
// budget of its context, a listing goes on page by page.
//
// Only the reader's goroutine uses the lister. Requests report through answers.
type rangeLister[T any] struct {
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
func (l *rangeLister[T]) next(context.Context) (rangePage[T], error) {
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
func (l *rangeLister[T]) handOver(beyond []T) {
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

func (l *rangeLister[T]) pagesOf(items []T) float64 {
	return float64(len(items)) / float64(max(1, l.pageSize))
}

// note records items that the reader gets.
func (l *rangeLister[T]) note(items []T) {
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
func (l *rangeLister[T]) await(s *keySpan[T]) {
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

func (l *rangeLister[T]) receive(a answer[T]) {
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
func (l *rangeLister[T]) request(s *keySpan[T], p link.Priority) {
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
func (l *rangeLister[T]) schedule() {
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
func (l *rangeLister[T]) charge() (room int) {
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
func (l *rangeLister[T]) maySplit() bool {
	if l.single || l.read < splitAfter || l.waitedAt < max(splitAfter/2, l.read-maxAhead) || !l.src.Splits() {
		return false
	}
	if l.read >= l.learnedAt+learnEvery {
		l.forecast, l.learnedAt = newForecast(l.sample, int(rangePages*rangeFill*float64(l.pageSize))), l.read
	}
	return l.forecast != nil
}

// split gives the far part of a span to a new one, if that would get about a range.
func (l *rangeLister[T]) split(i int) {
	boundary, ok := l.forecast.boundary(l.spans[i].at)
	if !ok || i+1 < len(l.spans) && (boundary >= l.spans[i+1].after || l.forecast.rangesBetween(boundary, l.spans[i+1].after) < 0.8) {
		return
	}
	l.spans = slices.Insert(l.spans, i+1, &keySpan[T]{stream: l.src.Open(boundary), after: boundary, at: boundary})
}

const (
	positionsUsed = 48 // of a key, from the first one in which the sample differs
	rareSymbol    = 8  // a symbol that is so many times rarer than the commonest of its position is ignored
	donors        = 3  // cycling positions that may lend their alphabet to those before them
)

// scale maps keys to numbers, so that equal differences hold about equally many keys. A key is read as a number in mixed radix, whose
// digits are the symbols that a sample has shown in each position: decimal, hexadecimal, the fields of a date, or any script.
//
// The leading positions of a sorted sample show only a part of their symbols, such as the zeros of "0000999". They borrow the alphabet of
// a later position that has cycled through all of its own.
type scale [][]rune

// keyPosition is what a sample shows of one position of its keys.
type keyPosition struct {
	counts map[rune]int
	last   rune
	wraps  int // how often a key had a lower symbol than the one before it
}

func (p *keyPosition) cycles() bool { return p.wraps >= 2 }

func (p *keyPosition) alphabet() []rune {
	most := 0
	for _, n := range p.counts {
		most = max(most, n)
	}
	var symbols []rune
	for symbol, n := range p.counts {
		if !p.cycles() || n*rareSymbol >= most {
			symbols = append(symbols, symbol)
		}
	}
	slices.Sort(symbols)
	return symbols
}

// learnScale returns the scale of some consecutive keys, of which there is at least one.
func learnScale(keys []string) scale {
	first, last := []rune(keys[0]), []rune(keys[len(keys)-1])
	var s scale
	for i := 0; i < min(len(first), len(last)) && first[i] == last[i]; i++ {
		s = append(s, first[i:i+1])
	}
	positions := surveyKeys(keys, len(s))
	leading := slices.IndexFunc(positions, func(p *keyPosition) bool { return p.cycles() })
	if leading >= 0 {
		leading += len(s)
	}
	var lenders [][]rune
	for _, p := range positions {
		if s = append(s, p.alphabet()); p.cycles() && len(lenders) < donors {
			lenders = append(lenders, s[len(s)-1])
		}
	}
	for i := range leading {
		s[i] = widen(s[i], lenders)
	}
	return s
}

// surveyKeys counts the symbols of keys, from a position on.
func surveyKeys(keys []string, from int) (positions []*keyPosition) {
	for _, key := range keys {
		i := -from
		for _, symbol := range key {
			if i == positionsUsed {
				break
			}
			if i == len(positions) {
				positions = append(positions, &keyPosition{counts: map[rune]int{}})
			}
			if i >= 0 {
				p := positions[i]
				if p.counts[symbol]++; symbol < p.last {
					p.wraps++
				}
				p.last = symbol
			}
			i++
		}
	}
	return positions
}

// widen returns an alphabet joined with the largest of those that it overlaps.
func widen(own []rune, lenders [][]rune) []rune {
	var best []rune
	for _, l := range lenders {
		if len(l) > len(best) && slices.ContainsFunc(own, func(r rune) bool { return l[0] <= r && r <= l[len(l)-1] }) {
			best = l
		}
	}
	joined := slices.Concat(own, best)
	slices.Sort(joined)
	return slices.Compact(joined)
}

// number returns the place of a key. A higher key never has a lower one.
func (s scale) number(key string) *big.Int {
	symbols, n := []rune(key), new(big.Int)
	exact, above := true, false // after a symbol that is not in its alphabet, all digits are lowest or highest
	for i, alphabet := range s {
		digit := 0
		switch exact = exact && i < len(symbols); {
		case exact:
			if digit, exact = slices.BinarySearch(alphabet, symbols[i]); !exact && digit > 0 {
				digit, above = digit-1, true
			}
		case above:
			digit = len(alphabet) - 1
		}
		n.Mul(n, big.NewInt(int64(len(alphabet)))).Add(n, big.NewInt(int64(digit)))
	}
	return n
}

// key returns a key at a place. ok is false beyond the end of the scale.
func (s scale) key(number *big.Int) (key string, ok bool) {
	symbols, rest, digit := make([]rune, len(s)), new(big.Int).Set(number), new(big.Int)
	for i, alphabet := range slices.Backward(s) {
		rest.DivMod(rest, big.NewInt(int64(len(alphabet))), digit)
		symbols[i] = alphabet[digit.Int64()]
	}
	return string(symbols), rest.Sign() == 0
}

// forecast predicts where the keys that follow a sample lie.
type forecast struct {
	scale  scale
	stride *big.Int // the usual distance that a range's keys cover
}

// newForecast learns from consecutive keys how far so many of them reach. It returns nil if they do not tell.
func newForecast(keys []string, perRange int) *forecast {
	if perRange < 1 || len(keys) <= perRange {
		return nil
	}
	s := learnScale(keys)
	var strides []*big.Int
	for i := 0; i+perRange < len(keys); i += 1 + perRange/8 {
		end := s.number(keys[i+perRange])
		strides = append(strides, end.Sub(end, s.number(keys[i])))
	}
	slices.SortFunc(strides, (*big.Int).Cmp)
	if median := strides[len(strides)/2]; median.Sign() > 0 { // which a gap between two clusters does not move
		return &forecast{s, median}
	}
	return nil
}

// boundary returns where a range that begins after a key is expected to end.
func (f *forecast) boundary(after string) (key string, ok bool) {
	n := f.scale.number(after)
	key, ok = f.scale.key(n.Add(n, f.stride))
	return key, ok && key > after
}

// rangesBetween estimates how many ranges fit between two keys.
func (f *forecast) rangesBetween(from, to string) float64 {
	n := f.scale.number(to)
	ratio, _ := new(big.Rat).SetFrac(n.Sub(n, f.scale.number(from)), f.stride).Float64()
	return max(0, ratio)
}
