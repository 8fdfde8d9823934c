package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/roles/daemon/metrics"
)

func servePages(t *testing.T, o PageOptions) (s *PageServer, get func(path string) (int, string)) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o.Role, o.Version, o.Release, o.Log = "worker", "2.1", "0.9", slog.New(slog.DiscardHandler)
	s = ServePages(l, o)
	t.Cleanup(s.Close)
	return s, func(path string) (int, string) {
		t.Helper()
		reply, err := http.Get("http://" + l.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		defer reply.Body.Close()
		text, err := io.ReadAll(reply.Body)
		if err != nil {
			t.Fatal(err)
		}
		return reply.StatusCode, string(text)
	}
}

// From its start to its end a process says how it is doing.
func TestLifeOfAProcess(t *testing.T) {
	s, get := servePages(t, PageOptions{})
	want := func(path string, code int, text string) {
		t.Helper()
		if gotCode, got := get(path); gotCode != code || !strings.Contains(got, text) {
			t.Errorf("%s: %d %q, want %d %q", path, gotCode, got, code, text)
		}
	}
	const build = `goosefs_build_info{release="0.9",role="worker",version="2.1"} 1`
	want("/healthz", 200, "ok\n")
	want("/readyz", 503, "the worker is starting\n")
	want("/", 200, "not ready: the worker is starting")
	want("/metrics", 200, build)

	var trouble error
	s.Follow(PageService{
		Alive: func() {}, Ready: func(context.Context) error { return trouble }, Leader: func(context.Context) string { return "m1:9200" },
		Metrics: func(p *metrics.Page) { p.Gauge("answer", "The answer.", 42) },
	})
	want("/healthz", 200, "ok\n")
	want("/readyz", 200, "ok\n")
	want("/metrics", 200, "answer 42\n")
	want("/metrics/prometheus", 200, "answer 42\n")
	want("/metrics/prometheus/", 200, "answer 42\n")
	want("/", 200, "leading master: m1:9200")
	trouble = errors.New("no master <knows> this worker")
	want("/readyz", 503, "no master <knows> this worker\n")
	want("/", 200, "no master &lt;knows&gt; this worker")

	s.Stopping()
	want("/healthz", 200, "ok\n")
	want("/readyz", 503, "the worker is stopping\n")
	want("/metrics", 200, build)
	want("/debug/pprof/", 404, "")
	want("/elsewhere", 404, "")
}

// A process whose service has no opinion about itself is alive and ready.
func TestServiceWithoutChecks(t *testing.T) {
	s, get := servePages(t, PageOptions{Profiles: true})
	s.Follow(PageService{})
	for path, want := range map[string]string{"/healthz": "ok\n", "/readyz": "ok\n", "/": "leading master: unknown", "/debug/pprof/": "goroutine"} {
		if code, got := get(path); code != 200 || !strings.Contains(got, want) {
			t.Errorf("%s: %d %s", path, code, got)
		}
	}
}

// No server answers nothing, and no call of it fails.
func TestNoServer(t *testing.T) {
	var s *PageServer
	s.Follow(PageService{})
	s.Stopping()
	s.Close()
}

// A service that is stuck is asked once, however many want to know, and is alive again when it answers.
func TestStuckService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pulse
		asked, release := 0, make(chan struct{})
		alive := func() { asked++; <-release }
		for _, want := range []string{"stuck: no answer for 5s", "stuck: no answer for 10s"} {
			if err := p.check(t.Context(), alive); err == nil || err.Error() != want {
				t.Errorf("%v, want %s", err, want)
			}
		}
		time.AfterFunc(time.Second, func() { close(release) })
		if err := p.check(t.Context(), alive); err != nil || asked != 1 {
			t.Errorf("%v, asked %d times", err, asked)
		}
		if err := p.check(t.Context(), alive); err != nil || asked != 2 {
			t.Errorf("%v, asked %d times", err, asked)
		}
	})
}

// The console answers only to its own names. The other pages answer to any.
func TestConsoleChecksTheHost(t *testing.T) {
	s, _ := servePages(t, PageOptions{})
	s.Follow(PageService{Hosts: []string{"", "m1.example.org"}, Console: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "the pages") })})
	for host, own := range map[string]bool{
		"localhost:9201": true, "10.0.0.1": true, "[::1]:9201": true, "[::1]": true, "M1.example.org.:443": true,
		"": false, "other.example.org": false, "localhost.example.org:9201": false, "10.0.0.1.example.org": false,
	} {
		want := map[string]string{"/": "the pages", "/files": "the pages", "/healthz": "ok", "/metrics": "goosefs_build_info"}
		if !own {
			want["/"], want["/files"] = "leading master", "goosefs.master.web.hosts"
		}
		for path, text := range want {
			req, answer := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
			req.Host = host
			if s.http.Handler.ServeHTTP(answer, req); !strings.Contains(answer.Body.String(), text) {
				t.Errorf("%s of %q: %d %s", path, host, answer.Code, answer.Body)
			}
		}
	}
}

func TestS3ClientIsSentToTheProxy(t *testing.T) {
	r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=x")
	new(PageServer).others(w, r)
	if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "goosefs proxy") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
