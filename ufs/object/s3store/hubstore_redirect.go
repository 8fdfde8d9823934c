package s3store

import (
	"net/http"
	"slices"
	"syscall"

	"goosefs/ufs"
)

// following follows the gateway's redirect of a read to its content network, once. That gets the range and no credentials. Its response is
// checked against ETag, range and length like any other.
type following struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (f following) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := f.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodGet && r.Method != http.MethodHead ||
		!slices.Contains([]int{http.StatusFound, http.StatusTemporaryRedirect}, answer.StatusCode) {
		return answer, err
	}
	answer.Body.Close()
	at, err := r.URL.Parse(answer.Header.Get("Location"))
	if err != nil || answer.Header.Get("Location") == "" || at.Scheme != "https" && at.Scheme != r.URL.Scheme {
		return nil, &ufs.Reason{Errno: syscall.EIO, Text: "the gateway redirects a read to no address of https"}
	}
	again := (&http.Request{Method: r.Method, URL: at, Header: http.Header{}}).WithContext(r.Context())
	for _, name := range []string{"Range", "User-Agent", "Accept-Encoding"} {
		if value := r.Header.Get(name); value != "" {
			again.Header.Set(name, value)
		}
	}
	if answer, err = f.next.RoundTrip(again); err != nil {
		return nil, err
	}
	if answer.Request = r; answer.Header.Get("Last-Modified") == "" { // the library insists on one, and a read does not use it
		answer.Header.Set("Last-Modified", "Thu, 01 Jan 1970 00:00:00 GMT")
	}
	return answer, nil
}
