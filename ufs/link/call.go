package link

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"syscall"
	"time"

	"goosefs/ufs"
)

// servingFor is how long after an accepted request a refusal means "later", and not that the source is down.
const servingFor = 2 * time.Second

// call is the attempts at one thing. Its link's lock guards it.
type call struct {
	link     *Link
	outer    *call // of which this call is a part, perhaps over another link
	deadline time.Duration

	failures int           // since the last progress
	since    time.Time     // when the first of them was last heard from
	stalls   int           // in all
	silence  time.Duration // that ended the latest attempt
	paging   bool          // the present attempt has got a page, so it is not the source that keeps it
	refused  *throttle     // of the latest attempt, if that was demand and was throttled
	gaveUp   *Link         // over which a part has used up its attempts, so that the whole gets no more
}

func (l *Link) newCall(ctx context.Context) (context.Context, *call) {
	who := callerOf(ctx)
	who.call = &call{link: l, outer: who.call, deadline: who.Deadline}
	return who.into(ctx), who.call
}

// Do calls attempt until it succeeds, fails for good, or the caller's patience ends, and returns its last error. The attempt must be
// safe to repeat: a change needs a condition, or must check what became of the attempt before it.
func (l *Link) Do(ctx context.Context, attempt func(context.Context) error) error {
	ctx, c := l.newCall(ctx)
	return c.run(ctx, attempt)
}

// Progressed notes that the attempt which was given ctx has achieved something that the next one need not repeat. Its deadline begins anew.
func Progressed(ctx context.Context) {
	if c := callerOf(ctx).call; c != nil {
		c.progressed()
	}
}

func (c *call) progressed() {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	c.failures = 0
	c.link.recoverLocked(time.Now())
}

func (c *call) run(ctx context.Context, attempt func(context.Context) error) error {
	var own error // says more than the refusal of an attempt
	for {
		err := attempt(ctx)
		if own == nil || !errors.Is(err, errDown) {
			own = err
		}
		if !c.repeats(ctx, err) {
			return own
		}
	}
}

// repeats notes the end of an attempt. If another is due, it returns true after the pause.
func (c *call) repeats(ctx context.Context, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	pause, stuck, again := c.conclude(err)
	if end, limited := ctx.Deadline(); again && (!limited || time.Until(end) > pause) {
		return ufs.Sleep(ctx, pause)
	}
	if outer := c.outer; outer != nil && ufs.Retryable(err) {
		outer.link.mu.Lock()
		defer outer.link.mu.Unlock()
		outer.gaveUp, outer.silence = c.link, stuck
	}
	return false
}

func (c *call) conclude(err error) (pause, stuck time.Duration, again bool) {
	l := c.link
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	heard := now.Add(-c.silence)
	c.paging = false
	if c.gaveUp != l {
		l.noteLocked(now, heard, err)
	}
	if err == nil || c.gaveUp != nil {
		return 0, c.silence, false
	}
	if c.failures == 0 {
		c.since = heard
	}
	c.failures, c.silence = c.failures+1, 0
	s := setback{err: err, failures: c.failures, stuck: now.Sub(c.since), outage: l.health.outage(now), down: l.health.down(now), serving: now.Sub(l.served) < servingFor}
	pause, again = nextAttempt(s, c.deadline, l.options.Retry, rand.Float64())
	if again && ufs.Throttled(err) > 0 {
		l.paused = latest(l.paused, now.Add(pause))
	}
	if again && c.refused != nil && !s.down {
		c.refused.spare(c.failures, now.Add(min(pause, maxRest)))
	}
	c.refused = nil
	return pause, s.stuck, again
}

// Note takes in the result of an attempt that began at a time, and that was made outside of [Link.Do].
func (l *Link) Note(began time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteLocked(time.Now(), began, err)
}

func (l *Link) noteLocked(now, heard time.Time, err error) {
	switch verdictOf(err) {
	case answered:
		l.recoverLocked(now)
	case failed:
		if l.health.fail(now, latest(heard, l.served), err); l.health.failures == 1 {
			l.windows[down].throttle.mark(now)
			l.windows[up].throttle.mark(now)
		}
	}
}

// recoverLocked follows a sign of life. After an outage, the requests that it has swallowed get no more time than new ones.
func (l *Link) recoverLocked(now time.Time) {
	wasDown := l.health.down(now)
	if wasDown && l.health.outage(now) > throttledFor {
		l.windows[down].throttle.rewind(now)
		l.windows[up].throttle.rewind(now)
	}
	if l.health, l.served = (health{}), now; wasDown {
		for t := range l.running {
			t.stalls = 0
		}
		l.dispatchLocked(now)
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

const (
	firstPause = 50 * time.Millisecond
	maxPause   = 2 * time.Second

	// For a call without a deadline.
	briefAttempts = 4
	briefPause    = 150 * time.Millisecond
	briefBudget   = 10 * time.Second
	briefBusy     = time.Minute // while the source serves other requests

	// How often, and how long in all, a call waits beyond its deadline for a time that the source has named. The Hugging Face hub counts
	// requests in windows of five minutes.
	maxDeferrals = 4
	MaxDeferred  = 11 * time.Minute
)

// Patience says how long a caller waits for a source. With the zero value a call gets a few quick attempts, which suits a source that
// may be misconfigured, and a caller that records the failure and comes back.
type Patience struct {
	Deadline time.Duration // without progress, after which a call fails
	Silence  time.Duration // of one request that changes nothing, if less than the link's; 0: the link's

	// BriefChanges gives only the few quick attempts to a call that has tried a change. It is for changes that rely on an earlier lookup in
	// place of a condition, such as removals.
	BriefChanges bool
}

// passing reports whether an error is worth waiting out. Expired credentials are not: if a few attempts get no new ones, access is denied.
func passing(err error) bool {
	reason, ok := errors.AsType[*ufs.Reason](err)
	return ufs.Retryable(err) && !(ok && reason.Source && reason.Errno == syscall.EACCES)
}

// setback describes a call whose latest attempt has failed.
type setback struct {
	err      error
	failures int           // since the last progress
	stuck    time.Duration // since then
	outage   time.Duration // of the whole source
	down     bool          // attempts take turns to probe it, so their pauses need not grow
	serving  bool          // the source has just accepted other requests
}

// nextAttempt is the retry policy: it decides whether a call is repeated, and after what pause. jitter is in [0, 1).
func nextAttempt(s setback, deadline time.Duration, r ufs.Retry, jitter float64) (pause time.Duration, again bool) {
	if !ufs.Retryable(s.err) {
		return 0, false
	}
	reason, ok := errors.AsType[*ufs.Reason](s.err)
	if !ok {
		reason = &ufs.Reason{}
	}
	first, doublings := firstPause, s.failures-1
	if deadline <= 0 {
		first = briefPause
	} else if reason.Busy {
		doublings /= 3 // the window slows down, too
	}
	bound := min(positiveOr(r.Base, first)<<min(doublings, 20), positiveOr(r.Max, maxPause))
	pause = max(time.Duration((1+jitter)/2*float64(bound)), reason.RetryAfter)
	switch left := deadline - max(s.stuck, s.outage); {
	case deadline <= 0 && reason.Busy && s.serving && pause <= briefBudget:
		return pause, s.stuck+pause <= briefBusy
	case deadline <= 0, !passing(s.err):
		return pause, s.failures < positiveOr(r.Attempts, briefAttempts) && s.stuck+pause <= positiveOr(r.Budget, briefBudget)
	case left > reason.RetryAfter && s.down:
		return max(min(probeEvery, left), reason.RetryAfter), true
	case left > reason.RetryAfter:
		return min(pause, left), true
	}
	return pause, ufs.Throttled(s.err) > 0 && s.failures <= maxDeferrals && s.stuck+pause <= MaxDeferred
}

func positiveOr[T int | time.Duration](value, otherwise T) T { return cmp.Or(max(value, 0), otherwise) }

// Request makes one request of a source that has no [Transport].
func (l *Link) Request(ctx context.Context, kind Kind, request func(context.Context) error) error {
	ctx, t, err := l.Begin(ctx, kind, 0)
	if err != nil {
		return err
	}
	defer t.End()
	err = explainTimeout(ctx, t.explainStall(request(ctx)))
	t.Answered(err)
	return err
}

// Open is [Link.Request] for a read of size bytes.
func (l *Link) Open(ctx context.Context, size int64, open func(context.Context) (io.ReadCloser, error)) (io.ReadCloser, error) {
	ctx, t, err := l.Begin(ctx, Stream, size)
	if err != nil {
		return nil, err
	}
	body, err := open(ctx)
	err = t.explainStall(err)
	if t.Answered(err); err != nil {
		t.End()
		return nil, err
	}
	return &answerBody{body: body, transfer: t}, nil
}

// answerBody reads a body through its transfer, and ends that.
type answerBody struct {
	body     io.ReadCloser
	transfer *Transfer
	broken   func() // is called if the body breaks off; may be nil
}

// Read implements io.Reader.
func (b *answerBody) Read(p []byte) (int, error) {
	n, err := b.transfer.receive(b.body, p)
	if err != nil && err != io.EOF && b.broken != nil {
		b.broken()
	}
	if err != nil {
		b.transfer.finish()
	}
	return n, err
}

// Close implements io.Closer.
func (b *answerBody) Close() error {
	defer b.transfer.End()
	return b.body.Close()
}

// Range is n > 0 bytes of one version of an object.
type Range struct {
	Off, N int64
	// Open makes one attempt to get a part of the range.
	Open func(ctx context.Context, off, n int64) (*ufs.Exact, error)
	// Weak says that nothing proves two answers to be of one version, so that one cannot continue the other.
	Weak bool
	// Costly says that the source sends the object from its start for each request.
	Costly bool
}

// reader reads a [Range]: one answer, or several of which each begins at the byte where the one before it failed.
type reader struct {
	rest  Range
	ctx   context.Context
	call  *call
	part  *ufs.Exact // all that is left, checked
	open  bool       // part is not closed
	fresh bool       // part has brought nothing yet
	given bool       // any part has
	end   error
}

// expected is what a [Transport] is told of the request that it is given.
type expected struct {
	kind Kind
	size int64
}

type expectedKey struct{}

// Resume opens a range. Its failures, now and later, are repeated as those of [Link.Do].
func (l *Link) Resume(ctx context.Context, of Range) (io.ReadCloser, error) {
	r := &reader{rest: of}
	r.ctx, r.call = l.newCall(ctx)
	if err := r.reopen(); err != nil {
		return nil, err
	}
	return r, nil
}

// reopen asks for what is left. The head of an answer is no progress, and does not end an outage: only bytes do.
func (r *reader) reopen() error {
	e := expected{Read, r.rest.N}
	if r.rest.Weak || r.rest.Costly {
		e.kind = Stream
	}
	for ctx := context.WithValue(r.ctx, expectedKey{}, e); ; {
		part, err := r.rest.Open(ctx, r.rest.Off, r.rest.N)
		if err == nil {
			r.part, r.open, r.fresh = part, true, true
			return nil
		}
		if !r.call.repeats(r.ctx, err) {
			return err
		}
	}
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (n int, err error) {
	for n == 0 && r.end == nil && len(p) > 0 {
		n, r.end = r.part.Read(p)
		r.rest.Off, r.rest.N = r.rest.Off+int64(n), r.rest.N-int64(n)
		if n > 0 && r.fresh {
			r.fresh, r.given = false, true
			r.call.progressed()
		}
		if r.end == nil || r.end == io.EOF || r.rest.Weak && r.given || r.rest.N == 0 {
			break
		}
		if r.closePart(); r.call.repeats(r.ctx, r.end) {
			r.end = r.reopen()
		}
	}
	return n, r.end
}

// Proven reports whether bytes are known to be of the version as they come, and not only after the last one.
func (r *reader) Proven() bool { return r.part.End == nil }

// Close implements io.Closer.
func (r *reader) Close() error {
	if r.end == nil {
		r.end = &fs.PathError{Op: "read", Path: r.part.Path, Err: fs.ErrClosed}
	}
	return r.closePart()
}

func (r *reader) closePart() error {
	if !r.open {
		return nil
	}
	r.open = false
	return r.part.Close()
}
