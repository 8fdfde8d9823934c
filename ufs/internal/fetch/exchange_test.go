package fetch

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"goosefs/ufs/address"
	"goosefs/ufs/limit"
)

// The body of a redirect costs neither the connection nor bandwidth.
func TestRedirectKeepsConnection(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/a":
			http.Redirect(w, r, "/b?"+r.RemoteAddr, http.StatusFound)
		case "/b":
			if r.URL.RawQuery != r.RemoteAddr {
				t.Errorf("the redirect of %s is followed by %s", r.URL.RawQuery, r.RemoteAddr)
			}
		}
	}))
	defer s.Close()
	line := limit.NewLine(NewTransport(address.Rule{}, &url.URL{}, time.Minute, 1), limit.Limits{Connections: 1, Bandwidth: 1}, 0, func(*http.Request) bool { return false })
	defer line.CloseIdleConnections()
	c := Client{Line: line, Idle: time.Minute, Authorize: func(*http.Request) {}}
	at, _ := url.Parse(s.URL + "/a")
	x, err := c.Do(t.Context(), http.MethodGet, at, nil, func(*http.Response, *url.URL, *url.URL) (bool, error) { return true, nil })
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	if body, err := io.ReadAll(x); err != nil || len(body) != 0 || x.URL.Path != "/b" {
		t.Errorf("%q from %s, %v", body, x.URL, err)
	}
}
