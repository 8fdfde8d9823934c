package object

import (
	"net/http"
	"strings"
	"sync/atomic"
)

// asStored gets objects as they are stored. Cloudflare's R2 and Google unpack one with Content-Encoding: gzip unless the request accepts
// gzip. But a request that does may have its answer compressed on the way. So only a request whose answer was unpacked is sent again, and
// accepts it.
type asStored struct {
	next http.RoundTripper
	weak atomic.Bool // the store's ETags are weak in any case
}

// RoundTrip implements http.RoundTripper.
func (s *asStored) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := s.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodGet && r.Method != http.MethodHead || answer.StatusCode != http.StatusOK || isListing(r) {
		return answer, err
	}
	if h := answer.Header; !saysUnpacked(h) && (!isWeak(h) || h.Get("Content-Encoding") != "" || s.weak.Load()) {
		return answer, nil
	}
	answer.Body.Close()
	again := r.Clone(r.Context())
	again.Header.Set("Accept-Encoding", "gzip") // it is not signed
	if answer, err = s.next.RoundTrip(again); err != nil || answer.StatusCode >= 300 || !isWeak(answer.Header) {
		return answer, err
	}
	s.weak.Store(true)
	answer.Body.Close()
	return s.next.RoundTrip(r)
}

// saysUnpacked says whether the head of an answer tells that the store has unpacked the object.
func saysUnpacked(h http.Header) bool {
	return h.Get("X-Goog-Stored-Content-Encoding") == "gzip" && h.Get("Content-Encoding") == ""
}

func isWeak(h http.Header) bool { return strings.HasPrefix(h.Get("ETag"), "W/") }
