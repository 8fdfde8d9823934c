package conf

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// ParseSize reads a number of bytes: 0, 512, 64MB, 2G, 1.5GiB. The units K, M, G,
// T and P may be followed by B, i or iB, may be of any case, and always count in
// 1024s. A fraction of a byte is dropped.
func ParseSize(text string) (int64, error) {
	number, unit := splitUnit(strings.TrimSpace(text))
	shift, ok := sizeShift(unit)
	if !ok || !isDecimal(number) {
		return 0, invalidf("invalid size %q; write a number and a unit, e.g. 64MB or 2G", text)
	}
	// len limits the work that a megabyte of digits would make.
	if len(number) > 64 {
		return 0, invalidf("invalid size %q: too many digits; write e.g. 64MB or 2G", text[:16]+"…")
	}
	exact, _ := new(big.Rat).SetString(number)
	exact.Mul(exact, new(big.Rat).SetInt64(1<<shift))
	whole := new(big.Int).Quo(exact.Num(), exact.Denom())
	if !whole.IsInt64() {
		return 0, invalidf("invalid size %q: above the largest, %s", text, FormatSize(math.MaxInt64))
	}
	return whole.Int64(), nil
}

// FormatSize writes a size so that ParseSize reads the same number, in the
// largest unit that needs no fraction: 64MB, 2GB, 1500B.
func FormatSize(n int64) string {
	units := []string{"B", "KB", "MB", "GB", "TB", "PB"}
	i := 0
	for i+1 < len(units) && n != 0 && n%1024 == 0 {
		n /= 1024
		i++
	}
	return strconv.FormatInt(n, 10) + units[i]
}

// sizeShift returns the power of two of a unit in any case.
func sizeShift(unit string) (uint, bool) {
	unit = strings.ToLower(unit)
	if unit == "" || unit == "b" {
		return 0, true
	}
	i := strings.IndexByte("kmgtp", unit[0])
	switch unit[1:] {
	case "", "b", "i", "ib":
		return uint(10 * (i + 1)), i >= 0
	}
	return 0, false
}

// splitUnit cuts "1.5 GiB" into "1.5" and "GiB".
func splitUnit(text string) (number, unit string) {
	i := 0
	for i < len(text) && (text[i] >= '0' && text[i] <= '9' || text[i] == '.') {
		i++
	}
	return text[:i], strings.TrimLeft(text[i:], " ")
}

// isDecimal accepts digits with at most one point, with a digit before it.
func isDecimal(s string) bool {
	whole, fraction, point := strings.Cut(s, ".")
	digits := func(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }
	return digits(whole) && (!point || digits(fraction))
}

// ParseDuration reads a time span: 500ms, 10s, 30sec, 5min, 1h, 2day, and Go's own
// forms such as 1h30m or 250us. A number without a unit counts milliseconds. A
// minus is allowed, since several properties use -1 for never.
func ParseDuration(text string) (time.Duration, error) {
	s := strings.ToLower(strings.TrimSpace(text))
	negative := strings.HasPrefix(s, "-")
	number, unit := splitUnit(strings.TrimPrefix(s, "-"))
	one, ok := durationUnit(unit)
	if !ok || !isDecimal(number) || len(number) > 64 {
		if d, err := time.ParseDuration(s); err == nil {
			return d, nil
		}
		if len(text) > 32 {
			text = text[:32] + "…"
		}
		return 0, invalidf("invalid duration %q; write a number and a unit, e.g. 500ms, 10s, 5min, 1h or 2day", text)
	}
	exact, _ := new(big.Rat).SetString(number)
	exact.Mul(exact, new(big.Rat).SetInt64(int64(one)))
	whole := new(big.Int).Quo(exact.Num(), exact.Denom())
	if !whole.IsInt64() {
		return 0, invalidf("invalid duration %q: above the largest, 106751day (292 years)", text)
	}
	if negative {
		return -time.Duration(whole.Int64()), nil
	}
	return time.Duration(whole.Int64()), nil
}

// durationUnit knows GooseFS's units, in lower case.
func durationUnit(unit string) (time.Duration, bool) {
	switch unit {
	case "", "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond, true
	case "s", "sec", "second", "seconds":
		return time.Second, true
	case "m", "min", "minute", "minutes":
		return time.Minute, true
	case "h", "hr", "hour", "hours":
		return time.Hour, true
	case "d", "day", "days":
		return 24 * time.Hour, true
	}
	return 0, false
}

// ParseRatio reads a share above 0 and at most 1: 0.8 or 80%. A bare 80 is
// refused, as nobody can tell whether 1 then means all or a hundredth.
func ParseRatio(text string) (float64, error) {
	number, unit := splitUnit(strings.TrimSpace(text))
	if !isDecimal(number) || len(number) > 64 || unit != "" && unit != "%" {
		return 0, invalidf("invalid ratio %q; write a decimal between 0 and 1, e.g. 0.8", text)
	}
	r, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0, invalidf("invalid ratio %q; write a decimal between 0 and 1, e.g. 0.8", text)
	}
	if unit == "%" {
		r /= 100
	}
	switch {
	case r > 1 && r <= 100 && unit == "":
		return 0, invalidf("ratio %q is above 1; write %s or %s%%", text, strconv.FormatFloat(r/100, 'g', 6, 64), number)
	case r <= 0 || r > 1:
		return 0, invalidf("ratio %q is not above 0 and at most 1; write e.g. 0.8", text)
	}
	return r, nil
}

// SplitList returns the items of a comma-separated list. It drops empty ones: charts write lists with a leading comma.
func SplitList(text string) []string {
	var items []string
	for _, item := range strings.Split(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// SplitWords is SplitList for items that have neither blanks nor semicolons in them, which may separate them, too.
func SplitWords(text string) []string {
	separates := func(r rune) bool { return strings.ContainsRune(",;，；", r) || unicode.IsSpace(r) }
	return slices.Collect(strings.FieldsFuncSeq(text, separates))
}

var (
	nextPath = regexp.MustCompile(`[\s;，；:]+/([^/])`)
	nextSize = regexp.MustCompile(`[\s;，；]+([0-9])`)
)

// SplitPaths is SplitList for absolute paths. Semicolons, colons and blanks separate, too, where a slash follows: a name
// may have a blank in it.
func SplitPaths(text string) []string {
	return SplitList(nextPath.ReplaceAllString(strings.TrimRight(text, ";； \t"), ",/$1"))
}

// SplitSizes is SplitList for sizes. Semicolons and blanks separate, too, where a digit follows: 1 GB is one size.
func SplitSizes(text string) []string {
	return SplitList(nextSize.ReplaceAllString(strings.TrimRight(text, ";； \t"), ",$1"))
}

// split returns the items of a value of this type.
func (t Type) split(text string) []string {
	switch t {
	case Paths:
		return SplitPaths(text)
	case Sizes:
		return SplitSizes(text)
	case Addresses, Hosts:
		return SplitWords(text)
	}
	return SplitList(text)
}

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
