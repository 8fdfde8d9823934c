package link

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestMeter: each request is counted once, by its kind and by what came of it.
func TestMeter(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/missing":
			w.WriteHeader(http.StatusNotFound)
		case "/forbidden":
			w.WriteHeader(http.StatusForbidden)
		case "/busy":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/broken":
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, "12345")
	}))
	t.Cleanup(server.Close)
	meters := NewMeters()
	meters.mu.byMount[7] = &RequestMeter{}
	line := &Transport{Link: New(Options{}), Base: &http.Transport{}, Listing: func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/") }}
	t.Cleanup(line.CloseIdleConnections)
	line.Link.CountOn((*Meter)(meters.mu.byMount[7]))
	send := func(request, body string) {
		method, path, _ := strings.Cut(request, " ")
		r, err := http.NewRequestWithContext(t.Context(), method, server.URL+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		answer, err := line.RoundTrip(r)
		if err == nil {
			_, err = io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
		}
		if (err != nil) != (path == "/broken") {
			t.Errorf("%s: %v", request, err)
		}
	}
	send("PUT /f", "eleven long")
	for _, request := range []string{
		"GET /f", "GET /f", "GET /missing", "GET /folder/", "HEAD /f", "PUT /f", "POST /f", "DELETE /f",
		"GET /forbidden", "GET /busy", "PUT /broken",
	} {
		send(request, "")
	}
	want := RequestCounts{Get: 5, List: 1, Head: 1, Put: 3, Other: 2, Received: 50, Sent: 11, Errors: 2, Throttled: 1}
	if _, got := meters.Counts(); got[7] != want {
		t.Errorf("%+v, want %+v", got[7], want)
	}
	meters.Clear()
	send("HEAD /f", "")
	if _, got := meters.Counts(); got[7] != (RequestCounts{Head: 1}) {
		t.Errorf("%+v after the counts were cleared", got[7])
	}
}
