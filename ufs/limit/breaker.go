package limit

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
)

// Breaker leaves a source alone that answers nothing but failures. One call at a time finds out whether it is back. Each call
// begins with Allow or Await, and ends with Note. A breaker belongs to one mount.
//
// Deprecated: the sources of this module notice an outage by themselves.
type Breaker struct {
	Failures int           // in a row that open it
	Lasting  time.Duration // and for how long there must have been nothing else
	Pause    time.Duration // how long the source is left alone before each probe
	Probe    time.Duration // how long a probe may keep the others away; default Pause

	mu struct {
		sync.Mutex
		failures int       // in a row
		since    time.Time // the first of them
		last     error     // the last of them
		lastAt   time.Time
		object   string    // path of the last that may be one object's fault
		cause    error     // why the source is left alone; nil: it is not
		next     time.Time // when it may be probed
		probing  bool
		refuted  int           // failures since it is left alone
		news     chan struct{} // closed at the next Note; nil: nobody waits for it
	}
}

// Allow is nil if a call may begin, and else the failure for which the source is left alone.
func (b *Breaker) Allow() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if b.mu.cause != nil && now.Before(b.mu.next) {
		return b.mu.cause
	}
	if b.mu.cause != nil {
		b.mu.probing, b.mu.next = true, now.Add(max(b.Probe, b.Pause))
	}
	return nil
}

// Await is Allow for a call that can wait. It gives the failure of another call that ended meanwhile, so that no call fails for
// an outage that is over.
func (b *Breaker) Await(ctx context.Context) error {
	before := -1
	for {
		cause := b.Allow()
		if cause == nil {
			return nil
		}
		b.mu.Lock()
		if before < 0 {
			before = b.mu.refuted
		}
		if b.mu.refuted > before {
			b.mu.Unlock()
			return cause
		}
		if b.mu.news == nil {
			b.mu.news = make(chan struct{})
		}
		news, probe := b.mu.news, time.NewTimer(time.Until(b.mu.next))
		b.mu.Unlock()
		select {
		case <-news:
		case <-probe.C:
		case <-ctx.Done():
			probe.Stop()
			return context.Cause(ctx)
		}
		probe.Stop()
	}
}

// Resting reports whether the source is left alone: a call that failed need not be repeated.
func (b *Breaker) Resting() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.cause != nil
}

// Failing returns the last failure if the last calls have all failed, as many as open the breaker, and the last of them within a time.
func (b *Breaker) Failing(within time.Duration) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.failures < b.Failures || time.Since(b.mu.lastAt) > within {
		return nil
	}
	return b.mu.last
}

// Note takes in what came of a call.
func (b *Breaker) Note(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.news != nil {
		close(b.mu.news)
		b.mu.news = nil
	}
	now := time.Now()
	probing := b.mu.probing
	b.mu.probing = false
	verdict, at := verdictOf(err), pathOf(err)
	switch {
	case verdict == well:
		b.mu.failures, b.mu.object, b.mu.cause = 0, "", nil
		return
	case verdict == unknown && probing:
		b.mu.next = now // another may try
		return
	case verdict == unknown, verdict == objectIll && at == b.mu.object && b.mu.cause == nil:
		return
	case verdict == objectIll:
		b.mu.object = at
	}
	if b.mu.failures == 0 {
		b.mu.since = now
	}
	b.mu.failures++
	b.mu.last, b.mu.lastAt = err, now
	if b.mu.cause != nil || b.mu.failures >= b.Failures && now.Sub(b.mu.since) >= b.Lasting {
		b.mu.cause, b.mu.next = err, now.Add(b.Pause)
		b.mu.refuted++
	}
}

// WithoutPath is the cause of an outage as other callers may be told it: they may not know of the object that it came from.
func WithoutPath(cause error) error {
	if at, is := errors.AsType[*fs.PathError](cause); is {
		return at.Err
	}
	return cause
}

// verdict is what the end of a call says of the source.
type verdict int

const (
	well      verdict = iota
	ill               // it is out of reach, fails, or answers everything so
	objectIll         // it fails for this object; if that goes for others, too, it is ill
	unknown           // the caller left, or the limits of the mount or of the source kept the call waiting
)

func verdictOf(err error) verdict {
	var reason *ufs.Reason
	switch {
	case err == nil:
		return well
	case errors.Is(err, ErrTurn), errors.Is(err, context.Canceled), ufs.Errno(err) == syscall.ECANCELED, ufs.Throttled(err) > 0:
		return unknown
	case errors.As(err, &reason) && reason.Source:
		return ill
	case !ufs.Retryable(err):
		return well // it answered
	case reason != nil && reason.Object:
		return objectIll
	}
	return ill
}

func pathOf(err error) string {
	var at *fs.PathError
	if errors.As(err, &at) {
		return at.Path
	}
	return ""
}
