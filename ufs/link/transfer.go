package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"goosefs/ufs"
)

const (
	warmUp = 256 << 10 // bytes of a body that may come at once, out of buffers

	// maxHoldOff is the longest that one Retry-After stops all requests.
	maxHoldOff = 10 * time.Second
)

// state says whom a transfer waits for.
type state int

const (
	listening state = iota // the source
	held                   // a connection, or the limit on bandwidth
	idle                   // its caller
	ended
)

// Transfer is one request and its answer. The link's lock guards all that changes.
type Transfer struct {
	candidate
	link   *Link
	who    caller
	kind   Kind
	size   int64 // expected bytes
	ctx    context.Context
	cancel context.CancelCauseFunc

	turn          chan error
	queued, began time.Time
	placed        bool
	accepted      bool // by the source, so its body is a sign of life

	state         state
	silence, idle time.Duration
	longest       time.Duration // silence
	stalls        int           // of its call so far
	stalled       bool

	moved, heard    int64         // bytes in all, and up to the last sign of life
	deliveredBefore int64         // by the window
	crowd           int           // the most requests that it has shared the line with
	delay           time.Duration // until its answer
}

// Begin waits for a place in the window. The request is made with the returned context, which ends if it stalls. The caller reports
// [Transfer.Answered] if the source answers, and always calls [Transfer.End].
func (l *Link) Begin(ctx context.Context, kind Kind, size int64) (context.Context, *Transfer, error) {
	t := &Transfer{link: l, who: callerOf(ctx), kind: kind, size: size}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	if !t.enter() {
		if err := l.await(ctx, t); err != nil {
			t.cancel(nil)
			return nil, nil, err
		}
	}
	return t.ctx, t, nil
}

// enter starts the transfer, or queues it and returns false.
func (t *Transfer) enter() bool {
	l, who := t.link, &t.who
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if who.call == nil || who.call.link != l {
		who.call = &call{link: l}
	}
	if who.BriefChanges && t.kind.direction() == up {
		who.Deadline, who.call.deadline = 0, 0
	}
	ticketed := who.ticket != nil && who.ticket.link == l
	if ticketed {
		who.priority = who.ticket.priority
	}
	t.candidate = candidate{direction: t.kind.direction(), class: ClassOf(who.priority, t.size), repeated: who.call.failures > 0, patient: who.Deadline > 0}
	t.overdue = t.patient && l.health.outage(now) >= who.Deadline
	switch {
	case ticketed && t.direction == down && who.ticket.redeemLocked() && !t.overdue:
		t.began = now
		t.limitSilenceLocked(now)
		l.occupyLocked(t)
	case !l.tryLocked(now, t):
		t.turn, t.queued = make(chan error, 1), now
		l.enqueueLocked(t)
		return false
	}
	return true
}

// limitSilenceLocked keeps a request that changes nothing within its caller's patience. A call that has too few attempts to raise
// its limit step by step gets the longest at once.
func (t *Transfer) limitSilenceLocked(now time.Time) {
	who := t.who
	if t.longest, t.stalls = t.link.options.Silence, who.call.stalls; t.direction == up {
		return
	}
	left := who.Deadline
	if t.patient && t.repeated && !who.call.paging {
		left = max(readSilence, left-max(now.Sub(who.call.since), t.link.health.outage(now)))
	}
	if t.kind == Page {
		t.longest *= pageFactor
	} else {
		t.longest = min(t.longest, positiveOr(who.Silence, t.longest))
	}
	t.longest = min(t.longest, positiveOr(left, t.longest))
	if !t.patient && (t.repeated || t.kind != Read) {
		t.stalls = maxDoublings
	}
}

// Answered reports the head of the answer: nil, or the source's refusal.
func (t *Transfer) Answered(err error) {
	l := t.link
	l.mu.Lock()
	defer l.mu.Unlock()
	now, w := time.Now(), &l.windows[t.direction]
	if t.state == ended {
		return
	}
	t.state, t.silence, t.accepted = idle, 0, verdictOf(err) == answered
	if t.kind == Page && err == nil {
		t.who.call.paging = true
		l.recoverLocked(now)
	}
	if reason, ok := errors.AsType[*ufs.Reason](err); ok && reason.Busy {
		w.throttle.refused(now, t.began, w.requests())
		if t.class.demand() {
			t.who.call.refused = &w.throttle
		}
		l.next = latest(l.next, now.Add(min(reason.RetryAfter, maxHoldOff)))
	}
	if t.accepted {
		w.throttle.accepted()
		t.measureAnswerLocked(now)
	}
}

// measureAnswerLocked takes the delay from an answer. Bytes that were sent count only now, since they may have been in a socket's buffer.
func (t *Transfer) measureAnswerLocked(now time.Time) {
	w, took := &t.link.windows[t.direction], now.Sub(t.began)
	s := t.sampleLocked(now)
	if t.delay = took; t.moved >= 2*warmUp {
		s.bytes, s.waits = s.bytes+t.moved, s.waits+took
	} else {
		s.answers, s.delays = s.answers+1, s.delays+took
	}
	if t.direction == up {
		w.delivered += t.moved + overhead
		s.rate = max(s.rate, float64(w.delivered-t.deliveredBefore)/max(took, time.Millisecond).Seconds())
		return
	}
	s.rate += overhead / tick.Seconds()
	t.link.gaps[t.kind].observe(took)
}

// receive reads from the body of the answer. The time between two calls is the caller's own.
func (t *Transfer) receive(body io.Reader, p []byte) (int, error) {
	t.setState(listening)
	began := time.Now()
	n, err := body.Read(p)
	wait := time.Since(began)
	t.pay(down, n)
	t.received(int64(n), wait)
	if err != io.EOF {
		err = t.explainStall(err)
	}
	return n, err
}

func (t *Transfer) received(n int64, wait time.Duration) {
	l := t.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.state == ended {
		return
	}
	now, w := time.Now(), &l.windows[down]
	t.state = idle
	if t.advanceLocked(n); n == 0 || !t.accepted || t.direction == up {
		return
	}
	l.gaps[t.kind].observe(wait)
	if t.kind != Lookup { // whose answer is of use only as a whole
		l.recoverLocked(now)
	}
	s := t.sampleLocked(now)
	if s.rate += float64(n) / tick.Seconds(); s.rate > w.capacity.best {
		l.dispatchLocked(now)
	}
	if t.moved >= 2*warmUp { // from its start, so that bytes which waited for this process do not look fast
		s.bytes, s.waits = s.bytes+t.moved-warmUp/2, s.waits+now.Sub(t.began)-min(t.delay, cmp.Or(w.capacity.delay, t.delay))
	}
}

// sampleLocked returns the sample that takes the transfer's measurements.
func (t *Transfer) sampleLocked(now time.Time) *sample {
	w := &t.link.windows[t.direction]
	t.crowd = max(t.crowd, w.requests())
	return w.capacity.sampleAt(now, t.crowd)
}

// send reads from the body of the request. Each call shows that the source has taken the bytes before.
func (t *Transfer) send(body io.Reader, p []byte) (int, error) {
	n, err := body.Read(p)
	t.pay(up, n)
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	if t.advanceLocked(int64(n)); t.state == held {
		t.state = listening
	}
	return n, err
}

func (t *Transfer) advanceLocked(n int64) {
	if t.moved += n; t.moved-t.heard >= trickle || n > 0 && (t.kind != Read || t.who.call.stalls >= trickleStalls) {
		t.heard, t.silence = t.moved, 0
	}
}

func (t *Transfer) pay(d direction, n int) {
	if t.link.bandwidth[d] != nil {
		t.setState(held)
	}
	t.link.pay(t.ctx, d, n)
}

func (t *Transfer) setState(s state) {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	if t.state != ended {
		t.state, t.idle = s, 0
		t.link.occupyLocked(t)
	}
}

// stallLocked cancels the request. It keeps its place until it has ended: a call into a hung file system may never return.
func (t *Transfer) stallLocked(cause error) {
	if c := t.who.call; !t.stalled {
		if t.stalled, c.stalls, c.silence = true, c.stalls+1, t.silence; t.kind != Page && t.link.health.down(time.Now()) {
			c.stalls = 0 // an outage says nothing of how slow the source is
		}
		t.cancel(cause)
	}
}

func (t *Transfer) hasStalled() bool {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	return t.stalled
}

// explainStall replaces the error of a request that was canceled for its silence. It keeps the path.
func (t *Transfer) explainStall(err error) error {
	if err == nil || !t.hasStalled() {
		return err
	}
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return &fs.PathError{Op: at.Op, Path: at.Path, Err: context.Cause(t.ctx)}
	}
	return context.Cause(t.ctx)
}

// End frees the place. It may be called more than once.
func (t *Transfer) End() {
	t.finish()
	t.cancel(nil)
}

func (t *Transfer) finish() {
	l := t.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.state == ended {
		return
	}
	now := time.Now()
	if !t.stalled {
		l.windows[t.direction].throttle.finished(now, t.class, now.Sub(t.began))
		l.gaps[t.kind].age()
	}
	// A request that has hung uses up a brief call's time, however it ends. So write-back learns of a removal that may still take effect.
	// The wait for a connection that never came is part of an outage, too.
	if !t.accepted && (!t.patient || t.state == held && t.moved == 0) {
		t.who.call.silence = now.Sub(t.began)
	}
	t.state = ended
	l.vacateLocked(t)
	l.dispatchLocked(now)
}

const (
	defaultSilence = 20 * time.Second

	readSilence    = time.Second     // the least after which a read has stalled
	lookupSilence  = 5 * time.Second // the same for a lookup, and for a read that cannot be compared with others
	unusualGaps    = 3               // times the longest recent silence
	pageFactor     = 2               // times the longest silence, for a page of a listing
	assembleFactor = 30              // times the longest silence, while the source copies
	maxDoublings   = 8               // of the limit, which is then beyond any longest silence
	trickle        = 1 << 10         // fewer bytes are no sign of life
	trickleStalls  = 2               // of a call, after which it takes whatever comes
)

// gaps remembers how long a source has lately kept requests of one kind waiting.
type gaps struct {
	longest time.Duration
	known   bool
}

func (g *gaps) observe(wait time.Duration) { g.longest, g.known = max(g.longest, wait), true }

// age follows each request that has ended well.
func (g *gaps) age() { g.longest -= g.longest / 16 }

func (g gaps) unusual(silence time.Duration) bool { return g.known && silence > unusualGaps*g.longest }

// limit returns the silence after which a request has stalled. What is cheap to repeat is given up as soon as its silence is unusual.
// Each stall of a call doubles that, up to longest, so a source that has become slow is still heard. A silence that many requests share is not
// isolated: the source or the line has paused, and new connections would only add to its load.
func (g gaps) limit(k Kind, stalls int, isolated bool, longest time.Duration) time.Duration {
	least := lookupSilence
	switch {
	case k == Assemble:
		return assembleFactor * longest
	case k >= Stream, k == Page && stalls > 0: // the source would begin each attempt at a page anew, so the second gets all the time
		return longest
	case k == Read && g.known && isolated:
		least = readSilence
	}
	return min(longest, max(least, unusualGaps*g.longest)<<min(stalls, maxDoublings))
}

// idleAfter is how long a transfer keeps its place while its caller does not read. The caller may be waiting for another request.
const idleAfter = time.Second

func (l *Link) sweepEvery() time.Duration { return min(tick, l.options.Silence/4) }

func (l *Link) ensureSweepLocked() {
	if !l.sweeping {
		l.sweeping = true
		time.AfterFunc(l.sweepEvery(), l.sweep)
	}
}

// sweep does what time alone brings about. Silence is counted in sweeps, so a pause of this process is not blamed on the source.
func (l *Link) sweep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.windows[down].yielding, l.windows[down].silent = false, [Classes]int{}
	for t := range l.running {
		l.inspectLocked(now, t)
	}
	waiting := l.expireQueuedLocked(now)
	l.dispatchLocked(now)
	l.sweeping = false
	if len(l.running) > 0 || waiting || slices.ContainsFunc(l.declined[:], func(retry func()) bool { return retry != nil }) {
		l.ensureSweepLocked()
	}
}

// inspectLocked ends a transfer that has stalled, and takes the place from one that is idle.
func (l *Link) inspectLocked(now time.Time, t *Transfer) {
	switch t.state {
	case idle:
		if t.idle += l.sweepEvery(); t.idle > idleAfter {
			l.vacateLocked(t)
		}
	case listening:
		isolated := len(l.running) <= minRequests || now.Sub(l.served) < t.silence-2*tick || l.health.down(now)
		if limit := l.gaps[t.kind].limit(t.kind, t.stalls, isolated, t.longest); t.silence >= limit {
			t.stallLocked(&ufs.Reason{Errno: syscall.ETIMEDOUT, Text: fmt.Sprintf("the source fell silent: no data for %v", limit.Round(time.Millisecond)), Temporary: true})
			return
		}
		if t.direction == down && l.gaps[t.kind].unusual(t.silence) {
			l.windows[down].silent[t.class]++
		} else if t.kind == Read && t.class == smallDemand && t.accepted && l.windows[down].late(t.size, now.Sub(t.began)) {
			l.windows[down].yielding = true
		}
		t.silence += l.sweepEvery()
	}
}

// expireQueuedLocked fails the queued transfers whose deadline an outage has passed, and reports whether any are left. A first attempt
// needs a failure after its arrival, so none fails for an outage that is over.
func (l *Link) expireQueuedLocked(now time.Time) (waiting bool) {
	outage := l.health.outage(now)
	for d := range directions {
		for class, q := range l.queues[d] {
			l.queues[d][class] = slices.DeleteFunc(q, func(t *Transfer) bool {
				expired := t.patient && outage >= t.who.Deadline && (t.repeated || l.health.last.After(t.queued))
				if waiting = waiting || !expired; expired {
					t.turn <- l.health.refusal()
				}
				return expired
			})
		}
	}
	return waiting
}
