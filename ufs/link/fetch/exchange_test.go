package fetch

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"goosefs/ufs/link"
)

// The body of a redirect does not cost the connection.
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
	c := Client{Authorize: func(*http.Request) {}, Transport: &link.Transport{
		Link: link.New(link.Options{Limits: link.Limits{Connections: 1}}), Listing: func(*http.Request) bool { return false },
		Base: NewTransport(link.NewDialer(), link.AddressRule{}, &url.URL{}, time.Minute, 1),
	}}
	defer c.CloseIdleConnections()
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
