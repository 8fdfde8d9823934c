package link

import (
	"cmp"
	"errors"
	"syscall"
	"time"

	"goosefs/ufs"
)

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
