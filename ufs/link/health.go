package link

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"regexp"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/secrets"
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

// An outage is a run of failures that is worth reporting. An [OutageLog] logs when one begins and ends.

// reportAfter is longer than the retries of a single stall or error take.
const reportAfter = 3 * time.Second

// OutageCause returns why all requests over a link have failed for some seconds, or "".
func OutageCause(s Status) string {
	if s.Outage < reportAfter {
		return ""
	}
	return DescribeOutage(s.Err)
}

// DescribeOutage returns the text of a source's error without the path or URL, which may be another user's or carry a signature.
func DescribeOutage(err error) string {
	request := regexp.MustCompile(`\w+ "https?://(\\.|[^"\\])*": `) // as url.Error prints it; sources may keep only its text
	return request.ReplaceAllString(ufs.WithoutPath(err).Error(), "")
}

// OutageLog writes two lines for each outage of one source. It is not safe for concurrent use.
type OutageLog struct{ began time.Time }

// Observe takes the present status of the source at uri.
func (l *OutageLog) Observe(log *slog.Logger, uri string, s Status) {
	switch cause := OutageCause(s); {
	case cause != "" && l.began.IsZero():
		l.began = time.Now().Add(-s.Outage)
		log.Warn("requests to a source keep failing", "source", secrets.MaskURI(uri), "err", cause)
	case cause == "" && !l.began.IsZero():
		log.Info("requests to a source no longer fail", "source", secrets.MaskURI(uri), "after", time.Since(l.began).Round(time.Second))
		l.began = time.Time{}
	}
}

// A [Ping] tells a source that is down from one that lists slowly. A bucket shows its top only by a listing, and a page of that may take
// half a minute. It answers a request for one key at once.

const (
	// patience is how long the top may take before a key is asked for.
	patience = 3 * time.Second
	// absent is a name that no file has.
	absent = ".goosefs-ping"
)

// whenAlive calls f if a bucket answers a request for a key, which is sent after some patience. stop prevents that request.
func whenAlive(ctx context.Context, u ufs.UFS, f func()) (stop func() bool) {
	return time.AfterFunc(patience, func() {
		if bucket, is := u.(ufs.KeyReader); is {
			if _, _, err := bucket.StatKey(ctx, absent); err == nil || ufs.Errno(err) == syscall.ENOENT {
				f()
			}
		}
	}).Stop
}

// Ping returns nil if a source answers.
func Ping(ctx context.Context, u ufs.UFS) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	alive := make(chan struct{})
	defer whenAlive(ctx, u, func() { close(alive); cancel() })()
	_, err := u.Stat(ctx, "")
	select {
	case <-alive:
		return nil
	default:
		return err
	}
}

// PingTop describes the top of a source. If that is alive, a [WithPagedTimeout] of the context leaves it the time for a page.
func PingTop(ctx context.Context, u ufs.UFS) (ufs.Info, error) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	defer whenAlive(asking, u, func() { Prolong(ctx) })()
	return u.Stat(ctx, "")
}
