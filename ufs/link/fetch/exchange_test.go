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

func TestContentRange(t *testing.T) {
	for value, want := range map[string]Range{
		"bytes 0-9/100": {0, 9, 100}, "bytes */100": {-1, -1, 100}, "Bytes 5-5/6": {5, 5, 6}, "bytes */0": {-1, -1, 0},
	} {
		if got, ok := ParseRange(value); !ok || got != want {
			t.Errorf("%q: %+v, %v", value, got, ok)
		}
	}
	for _, value := range []string{
		"", "bytes", "bytes 0-9", "bytes 0-9/*", "bytes 9-0/100", "bytes 0-100/100", "bytes -1-9/100", "bytes +0-9/100", "bytes 0-/100",
		"bytes -9/100", "items 0-9/100", "bytes 0-9/100,200-300/400", "bytes 0-9/99999999999999999999", "bytes=0-9/100", "bytes 0 - 9/100",
	} {
		if got, ok := ParseRange(value); ok {
			t.Errorf("%q is accepted as %+v", value, got)
		}
	}
}

func TestOnlyTheEndpointIsConfigured(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		endpoint, to string
		want         bool
	}{
		{"https://Mirror.example/d/", "mirror.example:443", true},
		{"http://mirror.example/d/", "mirror.example:80", true},
		{"http://[::1]:8080/", "[::1]:8080", true},
		{"https://mirror.example/d/", "mirror.example:80", false},
		{"http://mirror.example:8080/", "mirror.example:80", false},
		{"https://mirror.example/d/", "other.example:443", false},
	} {
		endpoint, err := url.Parse(test.endpoint)
		if err != nil {
			t.Fatal(err)
		}
		if got := ruleFor(link.AddressRule{}, endpoint, test.to).Configured; got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
