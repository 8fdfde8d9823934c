package conf

import (
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, 12, 31, 12, 0, 0, 0, time.FixedZone("", 8*3600))
	for want, texts := range map[string][]string{
		"2026-12-31T02:30:00Z": {"1h30m ago", " 90  Minutes AGO", "1.5h ago", "1 hour 30 min ago"},
		"2026-12-30T04:00:00Z": {"yesterday", "1d ago"},
		"2026-12-27T16:00:00Z": {"2026-12-28", "2026/12/28"},
		"2026-12-28T09:00:00Z": {
			"2026-12-28T09:00Z", "2026-12-28t09:00:00z", "2026-12-28 17:00", "2026-12-28 9:00 UTC", "2026-12-28T10:00+01:00", "2026-12-28 04:00:00 -0500",
			"20261228T090000Z", "@1798448400",
		},
		"2026-12-28T09:00:00.123Z": {"2026-12-28T09:00:00,123456789+00:00"},
		"is in the future":         {"2027-01-01", "2026-12-31T05:00Z", "@1798448400000"},
		"is no time": {
			"", "2h", "ago", "-2h ago", "2 months ago", "01/02/2026", "2026-02-30", "2026-12-28-09:00", "2026-12-28 09:00 CST", "0001-01-01", "99999999999d ago",
		},
	} {
		for _, text := range texts {
			at, err := ParseInstant(text, now)
			if err == nil && FormatInstant(at) != want || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %s, %v; want %s", text, FormatInstant(at), err, want)
			}
		}
	}
}
