package link

import (
	"log/slog"
	"regexp"
	"time"

	"goosefs/internal/secrets"
	"goosefs/ufs"
)

// FORMERLY Package outage decides when the failures of a source are worth reporting, and logs when that begins and ends.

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
