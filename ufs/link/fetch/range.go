package fetch

import (
	"strconv"
	"strings"
)

// Range is a parsed Content-Range: "bytes 0-9/100", or "bytes */100" (First is -1 then).
type Range struct{ First, Last, Total int64 }

// ParseRange is strict: a total must be given, and bounds must lie in it.
func ParseRange(s string) (r Range, ok bool) {
	unit, rest, found := strings.Cut(s, " ")
	if !found || !strings.EqualFold(unit, "bytes") {
		return r, false
	}
	bounds, total, found := strings.Cut(strings.TrimSpace(rest), "/")
	if r.Total, ok = parseSize(total); !found || !ok {
		return r, false
	}
	if bounds == "*" {
		r.First, r.Last = -1, -1
		return r, true
	}
	first, last, found := strings.Cut(bounds, "-")
	var ok1, ok2 bool
	r.First, ok1 = parseSize(first)
	r.Last, ok2 = parseSize(last)
	return r, found && ok1 && ok2 && r.First <= r.Last && r.Last < r.Total
}

// parseSize takes digits only: no sign, no space.
func parseSize(s string) (int64, bool) {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil
}
