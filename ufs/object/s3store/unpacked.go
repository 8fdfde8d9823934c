package s3store

import (
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"

	"goosefs/ufs"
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
	if err != nil || r.Method != http.MethodGet && r.Method != http.MethodHead || answer.StatusCode != http.StatusOK || IsListing(r) {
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

// checkAsStored returns an error if the headers of a response show that its body is not the stored bytes.
func checkAsStored(status int, h http.Header) error {
	if saysUnpacked(h) || isWeak(h) && h.Get("Content-Encoding") == "" && status == http.StatusOK && h.Get("Content-Length") == "" {
		return &ufs.Reason{Errno: syscall.EIO, Text: "the store unpacks the object, and does not send its stored bytes: remove its Content-Encoding"}
	}
	if isWeak(h) && h.Get("Content-Encoding") != "" {
		return &ufs.Reason{Errno: syscall.EIO, Text: "something between here and the store compressed the answer", Temporary: true}
	}
	return nil
}
