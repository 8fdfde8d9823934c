package reader

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sort"
)

const pageSize = 1 << 20

// page is a piece of the buffer, which keeps the connection to a worker busy while the program computes.
type page struct {
	off, end int64
	stream   *stream
	done     chan struct{} // closed when data is complete or err is set
	data     *[]byte
	err      error
	refs     int // of the buffer, the stream and each read; guarded by the reader's lock
}

func (pg *page) await(ctx context.Context) error {
	select {
	case <-pg.done:
		return pg.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stream is the [Sink] of consecutive pages of one block.
type stream struct {
	reader  *Reader
	at, end int64
	ctx     context.Context
	cancel  context.CancelFunc
	pages   []*page // that are not complete; changed under the reader's lock
}

// errAbandoned is the error of a page whose stream was canceled. Other reads that wait for it ask again.
var errAbandoned = errors.New("the stream was canceled")

func (s *stream) run() error {
	defer s.reader.calls.Done()
	defer s.cancel()
	err := s.reader.source.Stream(s.ctx, s, s.at)
	if err != nil && s.ctx.Err() != nil {
		err = errAbandoned
	}
	for len(s.pages) > 0 {
		s.finishPage(err)
	}
	return err
}

func (s *stream) Missing() int { return int(s.end - s.at) }

func (s *stream) Fill(from io.Reader, n int) error {
	for end := s.at + int64(n); s.at < end; {
		pg := s.pages[0]
		if pg.data == nil {
			pg.data = s.reader.group.Pool.Get(int(pg.end - pg.off))
		}
		got, err := io.ReadFull(from, (*pg.data)[s.at-pg.off:min(end, pg.end)-pg.off])
		if s.at += int64(got); err != nil {
			return err
		}
		if s.at == pg.end {
			s.finishPage(nil)
		}
	}
	return nil
}

// finishPage ends the first page. One that has failed leaves the buffer, so that the next read asks again.
func (s *stream) finishPage(err error) {
	r, pg := s.reader, s.pages[0]
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.pages, pg.err = s.pages[1:], err; err != nil {
		r.dropLocked(func(other *page) bool { return other == pg })
	}
	close(pg.done)
	r.releaseLocked(pg)
}

// findLocked returns the place of the first page that ends behind off.
func (r *Reader) findLocked(off int64) int {
	return sort.Search(len(r.pages), func(i int) bool { return r.pages[i].end > off })
}

// bufferedLocked returns how far the buffer reaches from off on. A worker may have evicted those bytes, and must not fetch them again.
func (r *Reader) bufferedLocked(off int64) int64 {
	for i := r.findLocked(off); i < len(r.pages) && r.pages[i].off <= off; i++ {
		off = r.pages[i].end
	}
	return off
}

// hold returns the page that has off, which the caller releases, or else the distance to the next one.
func (r *Reader) hold(off int64) (pg *page, gap int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.findLocked(off)
	if i == len(r.pages) {
		return nil, math.MaxInt64
	}
	if pg = r.pages[i]; pg.off > off {
		return nil, pg.off - off
	}
	pg.refs++
	return pg, 0
}

func (r *Reader) release(pg *page) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releaseLocked(pg)
}

// releaseLocked drops a reference. A stream ends when only it refers to its pages.
func (r *Reader) releaseLocked(pg *page) {
	if pg.refs--; pg.refs == 0 {
		if pg.data != nil {
			r.group.Pool.Put(pg.data)
		}
		r.group.charge(r, -pg.cost())
	}
	if s := pg.stream; len(s.pages) > 0 && !slices.ContainsFunc(s.pages, func(pg *page) bool { return pg.refs > 1 }) {
		s.cancel()
	}
}

// Drop empties the buffer.
func (r *Reader) Drop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropLocked(func(*page) bool { return true })
}

func (r *Reader) dropLocked(unwanted func(*page) bool) {
	r.pages = slices.DeleteFunc(r.pages, func(pg *page) bool {
		if !unwanted(pg) {
			return false
		}
		r.releaseLocked(pg)
		return true
	})
}

// extend requests what the buffer lacks of a read of [off, end) and a window behind it. Two streams of half a window each take turns: one
// would stand still between two calls, and more only cost calls. The caller runs the new streams.
func (r *Reader) extend(off, end, window int64) (added []*stream) {
	window = min(window, r.group.share(r))
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pattern.reads > 0 {
		r.dropLocked(func(pg *page) bool {
			return (pg.end <= off || pg.off >= end) && !r.pattern.wants(pg.off, pg.end, r.group.Buffer)
		})
	}
	if r.closed || window <= 0 {
		return nil
	}
	limit, size := min(end+window, r.file.Length), max(window/2/pageSize, 1)*pageSize
	final := limit == r.file.Length || slices.ContainsFunc(r.pattern.recent(), func(r *run) bool { return r.until == limit })
	if !final && window >= 2*pageSize {
		limit -= limit % pageSize
	}
	if final && limit-off <= r.group.Buffer/2 {
		size = r.group.Buffer // one request to the source
	}
	for at := off; at < limit; {
		i, stop := r.findLocked(at), min(at-at%pageSize+size, r.blockEnd(at))
		if i < len(r.pages) {
			stop = min(stop, r.pages[i].off)
		}
		switch {
		case stop <= at:
			at = r.pages[i].end
		case at >= end && stop > limit && limit-at < window/2 && !final: // not worth a call yet
			return added
		default:
			s := r.insertLocked(i, at, min(stop, limit))
			if s == nil {
				return added
			}
			added = append(added, s)
		}
	}
	return added
}

// insertLocked inserts the pages of a range at a place, as far as the group has memory. It returns nil if there is none.
func (r *Reader) insertLocked(i int, off, end int64) *stream {
	s := &stream{reader: r, at: off, end: off}
	for s.end < end {
		pg := &page{off: s.end, end: min(s.end+pageSize-s.end%pageSize, end), stream: s, done: make(chan struct{}), refs: 2}
		if !r.group.charge(r, pg.cost()) {
			break
		}
		s.pages, s.end = append(s.pages, pg), pg.end
	}
	if len(s.pages) == 0 {
		return nil
	}
	s.ctx, s.cancel = context.WithCancel(r.ctx)
	r.pages = slices.Insert(r.pages, i, s.pages...)
	r.calls.Add(1)
	return s
}
