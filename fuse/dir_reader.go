package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/wire"
	"goosefs/ufs"
)

// dirReader brings the entries of a directory behind a place: from the table of names while that has them, and else from a listing of the
// masters. That begins with the first name, so that the table gets all of it. The caller leaves out the names that have come.
type dirReader struct {
	n node

	cursor ufs.Cursor // behind page
	page   []listed
	begun  bool
	asked  int // names that the table did not know

	stream chan listed // nil: it reads the table
	stop   context.CancelFunc
	err    error // with which the stream has ended
}

// listed is an entry, or the error that ends a listing.
type listed struct {
	names.Entry
	asOf moment // the entry has all that was pushed before
	err  error
}

const (
	tablePage = 256 // entries

	// A reading asks for so many changed names one by one, and for one more in each namesPerLookup. Beyond that a listing is cheaper.
	lookupsPerReading = 2
	namesPerLookup    = 200

	// pageGap is how long an answer that has entries waits for more. A longer pause is the wait for a page of the source.
	pageGap = 20 * time.Millisecond
)

// next returns the next entry. Unless it is patient, it waits for pageGap at most. An interrupted call loses none.
func (r *dirReader) next(ctx context.Context, patient bool) (one listed, more bool, err error) {
	if !r.begun {
		r.begun = true
		r.n.m.prefetcher.listing(r.n)
	}
	for r.stream == nil && len(r.page) == 0 {
		switch end, ok := r.readTable(ctx); {
		case !ok:
			r.list()
		case end:
			return listed{}, false, nil
		}
	}
	if r.stream != nil {
		return r.receive(ctx, patient)
	}
	one, r.page = r.page[0], r.page[1:]
	return one, true, nil
}

// readTable takes the next page from the table. It reports whether that was possible.
func (r *dirReader) readTable(ctx context.Context) (end, ok bool) {
	m, asOf := r.n.m, r.n.m.trust.now()
	page, ok := m.names.Read(r.n.asDir(), &r.cursor, tablePage)
	if !ok || !m.believes(page.Date, m.listingTimeout()) {
		return false, false
	}
	if last := r.n.lastEntry(); last != nil && !pushed(last.Info) { // the table has taken its listing for being empty
		return false, false
	}
	entries, changed := make([]listed, len(page.Records)), []int(nil)
	for i, record := range page.Records {
		entries[i] = listed{Entry: record.Entry, asOf: asOf}
		if record.State == names.Present {
			continue
		}
		if _, last, left := r.n.knownChild(record.Info.Name); left > 0 && m.trust.confirmed(last.Asked) {
			entries[i].Entry = *last
		} else {
			changed = append(changed, i)
		}
	}
	r.asked += len(changed)
	if r.asked > lookupsPerReading+page.Names/namesPerLookup {
		return false, false
	}
	for _, i := range changed {
		e, _, err := r.n.askName(ctx, entries[i].Info.Name)
		if err != nil && errnoOf(err) != syscall.ENOENT {
			return false, false // the listing reports it
		}
		entries[i] = listed{e, e.Asked, err}
	}
	r.page = entries[:0]
	for _, one := range entries {
		if one.err == nil && validName(one.Info.Name) {
			r.page = append(r.page, one)
		}
	}
	return len(entries) == 0, true
}

// list has the masters list the directory. Its goroutine runs a little ahead, and ends with close, the last entry or an error.
func (r *dirReader) list() {
	ctx, stop := context.WithCancel(r.n.m.serving)
	stream := make(chan listed, 128)
	r.page, r.stream, r.stop = nil, stream, stop
	r.n.m.stats.lists.Add(1)
	go func() {
		defer close(stream)
		r.n.list(wire.AskNamesOnly(ctx), func(one listed) bool {
			select {
			case stream <- one:
				return true
			case <-ctx.Done():
				return false
			}
		})
	}()
}

func (r *dirReader) receive(ctx context.Context, patient bool) (one listed, more bool, err error) {
	if r.err != nil {
		return listed{}, false, r.err
	}
	select {
	case one, more = <-r.stream:
	default:
		var gap <-chan time.Time
		if !patient {
			gap = time.After(pageGap)
		}
		select {
		case one, more = <-r.stream:
		case <-gap:
			return listed{}, false, nil
		case <-ctx.Done():
			return listed{}, false, ctx.Err()
		}
	}
	if !more && r.n.m.serving.Err() != nil { // the listing may have been cut short
		one.err = syscall.ESTALE
	}
	r.err = one.err
	return one, more && one.err == nil, one.err
}

// close ends the reading. r may be nil.
func (r *dirReader) close() {
	if r != nil && r.stop != nil {
		r.stop()
	}
}
