// Package outage decides when the failures of a source are worth reporting, and logs when that begins and ends.
package outage

import (
	"log/slog"
	"regexp"
	"time"

	"goosefs/internal/link"
	"goosefs/secrets"
	"goosefs/ufs"
)

// reportAfter is longer than the retries of a single stall or error take.
const reportAfter = 3 * time.Second

// Cause returns why all requests over a link have failed for some seconds, or "".
func Cause(s link.Status) string {
	if s.Outage < reportAfter {
		return ""
	}
	return Describe(s.Err)
}

// Describe returns the text of a source's error without the path or URL, which may be another user's or carry a signature.
func Describe(err error) string {
	request := regexp.MustCompile(`\w+ "https?://(\\.|[^"\\])*": `) // as url.Error prints it; sources may keep only its text
	return request.ReplaceAllString(ufs.WithoutPath(err).Error(), "")
}

// Log writes two lines for each outage of one source. It is not safe for concurrent use.
type Log struct{ began time.Time }

// Observe takes the present status of the source at uri.
func (l *Log) Observe(log *slog.Logger, uri string, s link.Status) {
	switch cause := Cause(s); {
	case cause != "" && l.began.IsZero():
		l.began = time.Now().Add(-s.Outage)
		log.Warn("requests to a source keep failing", "source", secrets.MaskURI(uri), "err", cause)
	case cause == "" && !l.began.IsZero():
		log.Info("requests to a source no longer fail", "source", secrets.MaskURI(uri), "after", time.Since(l.began).Round(time.Second))
		l.began = time.Time{}
	}
}
