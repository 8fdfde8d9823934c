package conf

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// FORMERLY Package instant reads the times in the past that users type.

// ParseInstant reads a span before now, such as "2h ago" or "1 day 3 hours ago", a date and time of ISO 8601, or seconds since 1970 after an @.
// A time without a zone is in that of now. It refuses the future, and dates whose order of day and month is a guess.
func ParseInstant(text string, now time.Time) (time.Time, error) {
	clean := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	at, ok := absolute(clean, now.Location())
	if !ok {
		var span time.Duration
		span, ok = ago(clean)
		at = now.Add(-span)
	}
	switch {
	case !ok || at.Unix() <= 0:
		return time.Time{}, fmt.Errorf("%q is no time; write one such as '2h ago', '3 days ago', '2026-12-28 09:00' or 2026-12-28T09:00Z", text)
	case at.After(now):
		return time.Time{}, fmt.Errorf("%s is in the future: it is %s now", FormatInstant(at), FormatInstant(now.Truncate(time.Second)))
	}
	return at.Truncate(time.Millisecond), nil
}

// FormatInstant writes a time in UTC, as Parse reads it.
func FormatInstant(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func absolute(text string, local *time.Location) (time.Time, bool) {
	if digits, found := strings.CutPrefix(text, "@"); found {
		seconds, err := strconv.ParseUint(digits, 10, 48)
		return time.Unix(int64(seconds), 0), err == nil
	}
	text = strings.NewReplacer("UTC", "Z", "GMT", "Z", "T", " ").Replace(text)
	for _, date := range []string{"2006-1-2", "2006/1/2", "20060102"} {
		for _, clock := range []string{"", " 15:04", " 15:04:05", " 150405"} {
			for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07"} {
				if t, err := time.ParseInLocation(date+clock+zone, text, local); err == nil && (clock != "" || zone == "") {
					return t, true
				}
			}
		}
	}
	return time.Time{}, false
}

func ago(text string) (span time.Duration, ok bool) {
	const day = 24 * time.Hour
	switch text {
	case "NOW":
		return 0, true
	case "YESTERDAY":
		return day, true
	}
	units := map[string]time.Duration{}
	for unit, names := range map[time.Duration]string{
		time.Second: "S SEC SECS SECOND SECONDS", time.Minute: "M MIN MINS MINUTE MINUTES", time.Hour: "H HR HRS HOUR HOURS",
		day: "D DAY DAYS", 7 * day: "W WEEK WEEKS",
	} {
		for name := range strings.FieldsSeq(names) {
			units[name] = unit
		}
	}
	term := regexp.MustCompile(`^(\d+(?:\.\d+)?) ?([A-Z]+) ?`)
	rest, ok := strings.CutSuffix(text, " AGO")
	for ok && rest != "" {
		match := term.FindStringSubmatch(rest)
		if match == nil || units[match[2]] == 0 {
			return 0, false
		}
		count, _ := strconv.ParseFloat(match[1], 64) // too many digits give infinity
		sum := float64(span) + count*float64(units[match[2]])
		span, rest, ok = time.Duration(sum), rest[len(match[0]):], sum < 1<<62
	}
	return span, ok
}
