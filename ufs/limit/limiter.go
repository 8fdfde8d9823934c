// Package limit reads the [Limits] that a mount's options set, and counts its requests on a [Meter].
//
// The sources of this module keep to those limits by a link of their own (internal/link). [Limiter] and [Line] adapt one for other
// implementations of ufs.UFS.
package limit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"goosefs/internal/link"
	"goosefs/ufs"
)

// ErrTurn is why a request was not made: its time was over before the limits of the mount allowed it.
var ErrTurn = link.ErrTurn

// Limiter spaces the requests of one mount. Its zero value is ready.
type Limiter struct {
	Most float64       // requests a second, whatever the source accepts; 0: no limit
	Base time.Duration // the pause after a refusal that names none; default 250 ms

	limits Limits // of a [Line]

	mu       sync.Mutex
	link     *link.Link
	resume   time.Time // no request begins earlier
	accepted time.Time // the last request
}

const (
	defaultBase = 250 * time.Millisecond
	servingFor  = 2 * time.Second
)

func (l *Limiter) linked() *link.Link {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.link == nil {
		l.link = link.New(link.Options{Limits: link.Limits{Requests: l.Most, Connections: l.limits.Connections, Bandwidth: l.limits.Bandwidth}})
	}
	return l.link
}

// Wait returns when the next request may begin, or with ctx's error. If it waited, the error is an [ErrTurn], too.
func (l *Limiter) Wait(ctx context.Context) error {
	l.mu.Lock()
	pause := time.Until(l.resume)
	l.mu.Unlock()
	if pause > 0 && !ufs.Sleep(ctx, pause) {
		return fmt.Errorf("%w: %w", ErrTurn, context.Cause(ctx))
	}
	return l.linked().Request(ctx, link.Lookup, context.Context.Err)
}

// Refused notes that the source asked for fewer requests, and for none before wait has passed.
func (l *Limiter) Refused(wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if until := time.Now().Add(cmp.Or(max(wait, 0), max(l.Base, 0), defaultBase)); until.After(l.resume) {
		l.resume = until
	}
}

// Accepted notes that the source answered a request.
func (l *Limiter) Accepted() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted = time.Now()
}

// Serving reports whether the source accepts requests at times: then a refusal means "later", and not that it is down.
func (l *Limiter) Serving() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.accepted) < servingFor
}

// Do is [ufs.Retry.Do] for a source that may limit requests: while it accepts some, a refusal means "later", and costs no
// attempt. That ends with ctx, or after the time most.
func (l *Limiter) Do(ctx context.Context, r ufs.Retry, most time.Duration, f func() error) error {
	for end := time.Now().Add(most); ; {
		served := l.Serving() // the limiter's own pauses can make that seem long ago
		err := r.Do(ctx, f)
		var reason *ufs.Reason
		if !errors.As(err, &reason) || !reason.Busy || reason.RetryAfter > link.MaxHoldOff || !served && !l.Serving() || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}
