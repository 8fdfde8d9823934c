package link

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
)

const (
	downFailures = 3                      // in a row
	downAfter    = time.Second            // of nothing else
	probeEvery   = 500 * time.Millisecond // while the source is down
	longProbes   = 8                      // one probe in so many gets the longest silence, in case the source is only slow
	throttledFor = 5 * time.Second        // a source that refuses all requests for longer is down
	outageGap    = time.Minute            // without an attempt; the next failure begins another outage
)

// health follows the failures of a source since its last answer. All calls share this clock, so an outage costs a program one
// deadline, however often the kernel or the program itself asks again.
type health struct {
	failures    int
	err         error
	since, last time.Time
	probed      time.Time
	probes      int
}

// verdict is what the end of an attempt says of the source.
type verdict int

const (
	answered verdict = iota
	failed
	inconclusive // the caller left, the request was not sent, or the source has named a time for it
)

func verdictOf(err error) verdict {
	if err == nil {
		return answered
	}
	switch {
	case errors.Is(err, ErrTurn), errors.Is(err, errDown), errors.Is(err, context.Canceled), ufs.Errno(err) == syscall.ECANCELED, ufs.Throttled(err) > 0:
		return inconclusive
	case passing(err):
		return failed
	}
	return answered
}

// fail notes a failed attempt that was last heard from at a time.
func (h *health) fail(now, heard time.Time, err error) {
	if h.failures == 0 || heard.Sub(h.last) > outageGap {
		*h = health{since: heard}
	}
	h.failures, h.err, h.last = h.failures+1, err, now
}

func (h *health) failing(now time.Time) bool { return h.failures > 0 && now.Sub(h.last) <= outageGap }

// outage returns for how long the source has had nothing but passing errors.
func (h *health) outage(now time.Time) time.Duration {
	if !h.failing(now) {
		return 0
	}
	return now.Sub(h.since)
}

func (h *health) down(now time.Time) bool {
	return h.failures >= downFailures && h.last.Sub(h.since) >= downAfter && h.failing(now)
}

// probe notes the start of a probe, and returns how often its limit of silence is doubled. Short probes find the end of an outage soon.
func (h *health) probe(now time.Time) (doublings int) {
	if h.probed, h.probes = now, h.probes+1; h.probes%longProbes == 0 {
		return maxDoublings
	}
	return 0
}

var errDown = errors.New("the source keeps failing")

// refusal is the error of a request that is not sent because of the outage. It omits the path of the one that failed, which may be
// another user's.
func (h *health) refusal() error {
	cause, errno := h.err, ufs.Errno(h.err)
	if at, ok := errors.AsType[*fs.PathError](cause); ok {
		cause = at.Err
	}
	text := errDown.Error() + ": " + cause.Error()
	return &ufs.Reason{Errno: errno, Text: strings.TrimSuffix(text, ": "+errno.Error()), Temporary: true, Cause: errDown}
}
