package ufs

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"syscall"
	"time"
)

// Reason is the Err of an [*fs.PathError] where an errno alone says too little.
// The errno stays reachable by errors.As and errors.Is.
type Reason struct {
	Errno      syscall.Errno
	Text       string        // for people; without secrets
	Temporary  bool          // the same call may succeed later
	Final      bool          // the source has refused the request itself, and will do so again
	RetryAfter time.Duration // how long the source asked us to wait; 0: it did not
	Busy       bool          // the source asked for fewer requests
	Object     bool          // the source is well: the fault is this object's alone
	Source     bool          // the source answers so whatever is asked for: it refuses the credentials, or is another one
	Cause      error         // what ended the call from outside: the context's error, or a limit of the mount; else nil
}

// Error gives the text for people, then the errno's.
func (r *Reason) Error() string {
	if r.Text == "" {
		return r.Errno.Error()
	}
	return r.Text + ": " + r.Errno.Error()
}

// Unwrap gives the errno first, so that it is what errors.As finds.
func (r *Reason) Unwrap() []error {
	if r.Cause == nil {
		return []error{r.Errno}
	}
	return []error{r.Errno, r.Cause}
}

// Retryable reports whether the same call may succeed later without anyone
// changing anything: the source was busy, slow, out of reach, or broke off. It is
// false for answers (ENOENT, ESTALE, EACCES, …) and for calls whose caller went away.
func Retryable(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) {
		return false
	}
	var reason *Reason
	if errors.As(err, &reason) {
		return reason.Temporary
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return true
	}
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return false
	}
	switch errno {
	case syscall.EAGAIN, syscall.ETIMEDOUT, syscall.EINTR, syscall.EBUSY, syscall.ECONNREFUSED,
		syscall.ECONNRESET, syscall.EPIPE, syscall.ENETUNREACH, syscall.EHOSTUNREACH:
		return true
	}
	return false
}

// Refused reports whether a call will fail in the same way until somebody changes its rights, its arguments or the source. An error
// that is neither this nor [Retryable] is an answer about the name, such as ENOENT, or has a cause that is not known.
func Refused(err error) bool {
	if Retryable(err) {
		return false
	}
	switch Errno(err) {
	case syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.ENAMETOOLONG, syscall.EINVAL, syscall.EFBIG, syscall.EOPNOTSUPP, syscall.EXDEV:
		return true
	}
	reason, ok := errors.AsType[*Reason](err)
	return ok && reason.Final
}

// Throttled returns how long a source that limits requests has asked the caller to wait; 0 for any other error. Such a source is
// not down, as one is that fails with EIO.
func Throttled(err error) time.Duration {
	if reason, ok := errors.AsType[*Reason](err); ok && reason.Temporary && reason.Errno != syscall.EIO {
		return reason.RetryAfter
	}
	return 0
}

// Errno is the errno inside err: 0 for nil, EIO where there is none.
func Errno(err error) syscall.Errno {
	if err == nil {
		return 0
	}
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno
	}
	return syscall.EIO
}

// Ended is the error of a call that stopped because its context ended: ETIMEDOUT
// for a deadline, ECANCELED for a caller that went away.
func Ended(op, path string, cause error) error {
	reason := &Reason{Errno: syscall.ECANCELED, Cause: cause}
	if errors.Is(cause, context.DeadlineExceeded) {
		reason.Errno, reason.Temporary = syscall.ETIMEDOUT, true
	}
	return &fs.PathError{Op: op, Path: path, Err: reason}
}

// WithoutPath is the cause of an outage as other callers may be told it: they may not know of the object that it came from.
func WithoutPath(cause error) error {
	if at, is := errors.AsType[*fs.PathError](cause); is {
		return at.Err
	}
	return cause
}

// Retry says how often and how patiently a call is repeated while its error is
// [Retryable]. The zero value means the defaults.
type Retry struct {
	Attempts int           // calls in all; default 4
	Base     time.Duration // bound of the first pause, doubled for each next; default 200 ms
	Max      time.Duration // bound of any pause; default 5 s
	Budget   time.Duration // no call begins later than this after the first; default 10 s
}

// Do calls f until it succeeds, fails for good, or patience ends, and returns f's
// last error. Pauses have full jitter (a uniform share of their bound), but are
// never shorter than the source's Retry-After; a Retry-After beyond the budget ends
// the attempts at once, and its error carries the wish upwards.
func (r Retry) Do(ctx context.Context, f func() error) error {
	r = r.withDefaults()
	begin := time.Now()
	for attempt := 1; ; attempt++ {
		err := f()
		if !Retryable(err) || attempt == r.Attempts || ctx.Err() != nil {
			return err
		}
		pause := r.pause(attempt, err, rand.Float64())
		if time.Since(begin)+pause > r.Budget {
			return err
		}
		if !Sleep(ctx, pause) {
			return err
		}
	}
}

// pause decides the wait after the given attempt (from 1); share is in [0,1).
func (r Retry) pause(attempt int, err error, share float64) time.Duration {
	bound := r.Base << min(attempt-1, 20)
	if bound > r.Max || bound <= 0 {
		bound = r.Max
	}
	pause := time.Duration(share * float64(bound))
	var reason *Reason
	if errors.As(err, &reason) {
		pause = max(pause, reason.RetryAfter)
	}
	return pause
}

func (r Retry) withDefaults() Retry {
	if r.Attempts <= 0 {
		r.Attempts = 4
	}
	if r.Base <= 0 {
		r.Base = 200 * time.Millisecond
	}
	if r.Max <= 0 {
		r.Max = 5 * time.Second
	}
	if r.Budget <= 0 {
		r.Budget = 10 * time.Second
	}
	return r
}

// Sleep waits for a time, or until the context ends. It reports whether the context has not ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
