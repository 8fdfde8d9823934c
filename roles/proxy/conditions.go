package proxy

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

func unquoted(etag string) string { return strings.Trim(strings.TrimSpace(etag), `"`) }

// hasETag says whether a list in a header has an ETag, or is "*".
func hasETag(list, etag string) bool {
	for one := range strings.SplitSeq(list, ",") {
		if one = strings.TrimSpace(one); one == "*" || unquoted(strings.TrimPrefix(one, "W/")) == etag {
			return true
		}
	}
	return false
}

// writeCondition is the one ETag, or "*", in a header of a write; empty if there is no such header.
func writeCondition(h http.Header, name string) (string, error) {
	values := h.Values(name)
	if len(values) == 0 {
		return "", nil
	}
	etag := unquoted(values[0])
	if len(values) > 1 || etag == "" || strings.ContainsFunc(etag, func(r rune) bool { return r == ',' || r > '~' }) {
		return "", s3api.InvalidArgument.Errorf("%s of a write must be one ETag, or *.", name)
	}
	return etag, nil
}

// checkConditions decides by RFC 9110 on the conditions of a read, whose headers begin with a prefix.
func checkConditions(h http.Header, prefix, etag string, modified time.Time) (unchanged bool, err error) {
	changedSince := func(name string) (changed, asked bool) {
		text := h.Get(prefix + name)
		if text == "" {
			return false, false
		}
		t, err := http.ParseTime(text)
		return modified.Truncate(time.Second).After(t), err == nil
	}
	changed, asked := changedSince("If-Unmodified-Since")
	if list := h.Get(prefix + "If-Match"); list != "" && !hasETag(list, etag) || list == "" && asked && changed {
		return false, errPrecondition()
	}
	if list := h.Get(prefix + "If-None-Match"); list != "" {
		return hasETag(list, etag), nil
	}
	changed, asked = changedSince("If-Modified-Since")
	return asked && !changed, nil
}

func errPrecondition() error {
	return s3api.PreconditionFailed.Errorf("At least one of the preconditions does not hold.")
}

// span is bytes of an object.
type span struct {
	offset, length int64
	partial        bool // it was asked for as a range
}

// parseRange reads one range of an object with a size. As in S3, a header that is none, or has several, stands for the whole object.
func parseRange(header string, size int64) (span, error) {
	text, isBytes := strings.CutPrefix(header, "bytes=")
	from, to, dashed := strings.Cut(text, "-")
	first, badFirst := strconv.ParseUint(from, 10, 63)
	last, badLast := strconv.ParseUint(to, 10, 63)
	s := span{offset: int64(first), partial: true}
	switch {
	case !isBytes || !dashed:
		return span{length: size}, nil
	case from == "" && badLast == nil:
		s.length = min(int64(last), size)
		s.offset = size - s.length
	case badFirst == nil && to == "":
		s.length = size - s.offset
	case badFirst == nil && badLast == nil && first <= last:
		s.length = min(int64(last), size-1) - s.offset + 1
	default:
		return span{length: size}, nil
	}
	if s.length <= 0 {
		return span{}, s3api.InvalidRange.Errorf("The range is not within the %d bytes of the object.", size)
	}
	return s, nil
}

// partOf finds a part of an object. One that does not know its parts has one.
func partOf(d *clusterpb.ObjectDescription, number int32, size int64) (span, error) {
	runs, offset := d.GetPartRuns(), int64(0)
	if len(runs) == 0 {
		runs = []*clusterpb.PartRun{{Count: 1, Length: size}}
	}
	for _, run := range runs {
		if number <= run.GetCount() {
			if offset += int64(number-1) * run.GetLength(); offset < 0 || run.GetLength() < 0 || run.GetLength() > size-offset {
				break
			}
			return span{offset, run.GetLength(), run.GetLength() > 0}, nil
		}
		number, offset = number-run.GetCount(), offset+int64(run.GetCount())*run.GetLength()
	}
	return span{}, s3api.InvalidPart.Errorf("The object has no such part.")
}
