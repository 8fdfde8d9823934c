package store

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"
)

// Notation is how a time is written. The zero value is that of s3fs, and of rclone at S3. Every notation is read.
type Notation struct {
	RFC3339 bool // the time is a date, as rclone has it at Azure and Google. It takes seconds there for the year 1
}

// Convert returns metadata whose time has this notation, if it is in another one.
func (n Notation) Convert(metadata map[string]string) map[string]string {
	converted := maps.Clone(metadata)
	if at := parseTime(metadata[TimeKey]); !at.IsZero() && isDate(metadata[TimeKey]) != n.RFC3339 {
		converted[TimeKey] = n.formatTime(at)
	}
	return converted
}

func (n Notation) formatTime(at time.Time) string {
	if at = at.UTC(); n.RFC3339 && at.Year() >= 1 && at.Year() <= 9999 {
		return at.Format(time.RFC3339Nano)
	}
	return fmt.Sprintf("%d.%09d", at.Unix(), at.Nanosecond())
}

func isDate(text string) bool { return strings.Contains(text, "T") }

func parseTime(text string) time.Time {
	if isDate(text) {
		at, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			return time.Time{}
		}
		return at.Local()
	}
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 40) // larger numbers are milliseconds of another program
	if err != nil {
		return time.Time{}
	}
	nanos, err := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, int64(nanos))
}
