package web

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// Open reads n bytes from off of version v. An answer that breaks off or stalls is continued by a new range that is
// pinned to the same version.
func (u *UFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	const op = "open"
	name, err := u.clean(op, name)
	if err != nil {
		return nil, err
	}
	if err := u.checkOnly(op, name); err != nil {
		return nil, err
	}
	at := u.urlOf(name, false)
	if ctx.Err() != nil { // a transfer that is parked, or quick, would not notice
		return nil, ufs.Ended(op, Mask(at.String()), context.Cause(ctx))
	}
	want, ok := parsePin(v)
	if !ok {
		return nil, fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EINVAL, Text: "not a version of a web object"})
	}
	if err := ufs.CheckRange(want.size, off, n); err != nil {
		return nil, &fs.PathError{Op: op, Path: Mask(at.String()), Err: err}
	}
	if n == 0 {
		return io.NopCloser(bytes.NewReader(nil)), nil
	}
	return u.Link().Resume(ctx, link.Range{
		Off: off, N: n, Weak: want.weak(), Costly: u.Sequential(),
		Open: func(ctx context.Context, off, n int64) (*ufs.Exact, error) { return u.transfer(ctx, at, want, off, n) },
	})
}

// transfer makes one attempt to read [off, off+n) of a pinned version (n > 0). The
// bytes it returns are proven by the very response that brings them.
func (u *UFS) transfer(ctx context.Context, at *url.URL, want pin, off, n int64) (*ufs.Exact, error) {
	if x, pos := u.parked.take(at.String(), want, off); x != nil {
		x.Link(ctx)
		return u.fromWhole(ctx, x, at, want, pos, off, n)
	}
	header := http.Header{}
	whole := off == 0 && n == want.size
	if !whole {
		header.Set("Range", fmt.Sprintf("bytes=%d-%d", off, off+n-1))
	}
	if _, several := u.siblings.Load(objectTag{at.String(), want.validator}); want.kind == byETag && !several && !u.matchless.Load() {
		header.Set("If-Match", want.validator)
	}
	x, err := u.fetch(ctx, "open", http.MethodGet, at, header)
	for tries := 1; err == nil && x.mirrored && tries < askMirrors && isErrno(u.judge(x, at, want, off, n, whole), syscall.ESTALE); tries++ {
		x.Close()
		x, err = u.fetch(ctx, "open", http.MethodGet, at, header)
	}
	if err != nil {
		return nil, err
	}
	if err := u.judge(x, at, want, off, n, whole); err != nil {
		x.Close()
		if x.StatusCode == http.StatusPreconditionFailed {
			err = u.recheck(ctx, at, want, err)
		}
		if want.kind == byETag && isErrno(err, syscall.ESTALE) && u.learnSiblings(ctx, at, want) {
			err = fetch.Malformed("open", at, "another server answered, with an ETag of its own")
		}
		return nil, err
	}
	if x.StatusCode == http.StatusPartialContent {
		u.rangeless.Store(false)
		return u.checked(ctx, fetch.Body{Exchange: x.Exchange, At: at}, x.source(at), want, n, true), nil
	}
	if !whole {
		u.rangeless.Store(true)
	}
	return u.fromWhole(ctx, x, at, want, 0, off, n)
}

// judge decides from the header of an answer whether its body is the one asked
// for: nil if it is, as a range (206) or as the whole object (200).
func (u *UFS) judge(x *exchange, at *url.URL, want pin, off, n int64, whole bool) error {
	const op = "open"
	r, ranged := fetch.ParseRange(x.Header.Get("Content-Range"))
	total := x.ContentLength // -1: not told
	switch code := x.StatusCode; {
	case x.slash:
		return fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EISDIR, Text: "the server says that this is a directory now"})
	case code == http.StatusRequestedRangeNotSatisfiable && ranged && r.Total != want.size:
		return changedSince(op, at, fmt.Sprintf("it has %d bytes now, had %d", r.Total, want.size))
	case (code == http.StatusOK || code == http.StatusPartialContent) && x.encoded():
		return compressed(op, x)
	case code == http.StatusPartialContent && whole:
		return fetch.Malformed(op, at, "a part (206) was sent where no range was asked for")
	case code == http.StatusPartialContent:
		if !ranged || r.First != off || r.Last != off+n-1 {
			if ranged && r.Total != want.size {
				return changedSince(op, at, fmt.Sprintf("it has %d bytes now, had %d", r.Total, want.size))
			}
			return fetch.Malformed(op, at, fmt.Sprintf("asked for bytes %d-%d, the server says %q", off, off+n-1, x.Header.Get("Content-Range")))
		}
		if total >= 0 && total != n {
			return fetch.Malformed(op, at, fmt.Sprintf("asked for %d bytes, the server sends %d", n, total))
		}
		total = r.Total
	case code != http.StatusOK:
		return answered(op, x)
	}
	switch want.compare(x.Header) {
	case changed:
		if want.kind == byETag && u.siblings.same(at, want, x.Header.Get("ETag")) && (total < 0 || total == want.size) {
			break
		}
		return changedSince(op, at, "its validator is another now")
	case silent:
		return fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EIO, Text: "the answer does not carry the validator that would prove the version"})
	}
	if total >= 0 && total != want.size {
		if want.kind != bySize && !x.mirrored { // same validator, other length: it was HEAD that lied
			u.headless.Store(true)
		}
		return changedSince(op, at, fmt.Sprintf("it has %d bytes now, had %d", total, want.size))
	}
	return nil
}

// recheck looks whether a 412 is true. Some servers fail If-Match for any ETag; from
// such a one If-Match is kept, and the call is repeated without it.
func (u *UFS) recheck(ctx context.Context, at *url.URL, want pin, failure error) error {
	if u.unchanged(ctx, at, want) != nil || u.matchless.Swap(true) {
		return failure
	}
	return fetch.Malformed("open", at, "the server fails If-Match although the ETag is the same")
}

// fromWhole cuts [off, off+n) out of an answer with the whole object, whose body
// stands at pos ≤ off.
func (u *UFS) fromWhole(ctx context.Context, x *exchange, at *url.URL, want pin, pos, off, n int64) (*ufs.Exact, error) {
	if _, err := io.CopyN(io.Discard, x, off-pos); err != nil {
		x.Close()
		if err == io.EOF {
			return nil, fetch.Malformed("open", at, fmt.Sprintf("the answer ended before byte %d of %d", off, want.size))
		}
		return nil, fetch.Unanswered("open", at, err)
	}
	body := &cut{Body: fetch.Body{Exchange: x.Exchange, At: at}, x: x, u: u, want: want, end: off + n, pos: off}
	// If the header told no length, and nothing else proves the version, count to the end.
	if x.ContentLength < 0 && want.kind == bySize && off+n < want.size {
		checked := u.checked(ctx, body, at, want, n, false)
		checked.End = func() error { return body.countRest() }
		return checked, nil
	}
	return u.checked(ctx, body, x.source(at), want, n, off+n == want.size), nil
}

// checked wraps a body so that exactly n proven bytes come out of it.
func (u *UFS) checked(ctx context.Context, body io.ReadCloser, at *url.URL, want pin, n int64, ends bool) *ufs.Exact {
	e := &ufs.Exact{Op: "read", Path: Mask(at.String()), Body: body, Length: n, Whole: ends}
	if want.kind == byTime || want.kind == byWeakETag {
		e.End = func() error { return u.unchanged(ctx, at, want) }
	}
	return e
}

// unchanged asks whether the object still is the pinned version.
func (u *UFS) unchanged(ctx context.Context, at *url.URL, want pin) error {
	f, err := u.probe(ctx, "read", at)
	switch {
	case err != nil && len(u.opt.Mirrors) > 0 && !within(u.base, u.base, at):
		return atMirror(err)
	case err != nil:
		return err
	case f.dir || f.pin.size != want.size || want.compare(f.header) != same:
		return changedSince("read", at, "it was rewritten while it was read")
	}
	return nil
}

// cut is a part of an answer with the whole object. When the part has been read to
// its end, Close parks the transfer for the next part instead of ending it.
type cut struct {
	fetch.Body
	x        *exchange
	u        *UFS
	want     pin
	pos, end int64
	broken   bool
}

// Read implements io.Reader.
func (c *cut) Read(p []byte) (int, error) {
	n, err := c.Body.Read(p)
	c.pos += int64(n)
	c.broken = c.broken || err != nil
	return n, err
}

// countRest reads on to the object's end, and complains if it is not where it was.
func (c *cut) countRest() error {
	rest, err := io.CopyN(io.Discard, c, c.want.size-c.pos+1)
	if err != nil && err != io.EOF {
		return err
	}
	if total := c.want.size; c.pos != total {
		return changedSince("read", c.At, fmt.Sprintf("it has another length than %d now (after a part, %d more bytes came)", total, rest))
	}
	return nil
}

// Close implements io.Closer.
func (c *cut) Close() error {
	if !c.broken && c.pos == c.end && c.end < c.want.size {
		c.u.parked.put(c.At.String(), c.want, c.pos, c.x)
		return nil
	}
	return c.x.Close()
}

const (
	maxParked  = 8
	parkedFor  = 15 * time.Second
	maxSkipped = 64 << 20 // a gap longer than this is another reader's place in the file
)

// parking keeps transfers of whole objects that stopped between two parts, for
// servers without ranges. Each is taken by the next Open that starts where it
// stands or a little further on; unclaimed ones end after parkedFor.
type parking struct {
	max int // transfers at once

	mu struct {
		sync.Mutex
		closed bool
		cars   []*parkedTransfer // oldest first
	}
}

type parkedTransfer struct {
	url   string
	want  pin
	pos   int64
	x     *exchange
	timer *time.Timer
}

// put parks a transfer that stands at pos; the parking owns it now.
func (p *parking) put(url string, want pin, pos int64, x *exchange) {
	x.Unlink()
	c := &parkedTransfer{url: url, want: want, pos: pos, x: x}
	if crowded := p.add(c); crowded != nil {
		crowded.Close()
	}
}

// add takes c in, and gives back what there is no more room for.
func (p *parking) add(c *parkedTransfer) (crowded *exchange) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return c.x
	}
	c.timer = time.AfterFunc(parkedFor, func() {
		if p.remove(c) {
			c.x.Close()
		}
	})
	p.mu.cars = append(p.mu.cars, c)
	if len(p.mu.cars) > p.max {
		oldest := p.mu.cars[0]
		p.mu.cars = p.mu.cars[1:]
		oldest.timer.Stop()
		return oldest.x
	}
	return nil
}

// take gives the transfer of that version that stands nearest before off, and
// where it stands; nil if there is none. The caller owns it.
func (p *parking) take(url string, want pin, off int64) (*exchange, int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	best := -1
	for i, c := range p.mu.cars {
		if c.url == url && c.want == want && c.pos <= off && off-c.pos <= maxSkipped &&
			(best < 0 || c.pos > p.mu.cars[best].pos) {
			best = i
		}
	}
	if best < 0 {
		return nil, 0
	}
	c := p.mu.cars[best]
	p.mu.cars = append(p.mu.cars[:best:best], p.mu.cars[best+1:]...)
	c.timer.Stop()
	return c.x, c.pos
}

// remove takes c out; false if it is no longer there.
func (p *parking) remove(c *parkedTransfer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, parked := range p.mu.cars {
		if parked == c {
			p.mu.cars = append(p.mu.cars[:i:i], p.mu.cars[i+1:]...)
			return true
		}
	}
	return false
}

// close ends all that is parked, and whatever is brought later.
func (p *parking) close() {
	p.mu.Lock()
	cars := p.mu.cars
	p.mu.closed, p.mu.cars = true, nil
	p.mu.Unlock()
	for _, c := range cars {
		c.timer.Stop()
		c.x.Close()
	}
}
