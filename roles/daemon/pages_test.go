package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/roles/daemon/metrics"
	"goosefs/test/program"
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

// freePort reserves a port until the test ends.
func freePort(t *testing.T) (port string) {
	t.Helper()
	return strconv.Itoa(host.ReservePort(t))
}

// runPaged runs a service whose web port is set, calls do while it runs, and returns the log.
func runPaged(t *testing.T, role conf.Role, do func(), properties ...string) string {
	t.Helper()
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var log program.Output
	err := Env{Version: "test", Properties: properties}.Run(ctx, role, &log, func(context.Context, *conf.Conf, *slog.Logger) (Service, error) {
		return Service{Ready: func() { do(); cancel() }, Stop: func() error { return nil }}, nil
	})
	if err != nil {
		t.Error(err)
	}
	return log.String()
}

// Each role answers at its own port, on the address where it is reached.
func TestPagesOfRoles(t *testing.T) {
	for role, properties := range map[conf.Role][]string{
		conf.RoleMaster: {"goosefs.master.hostname=127.0.0.1", "goosefs.master.web.port="},
		conf.RoleWorker: {"goosefs.master.rpc.addresses=127.0.0.1:9200", "goosefs.worker.web.port="},
		conf.RoleFuse:   {"goosefs.master.rpc.addresses=127.0.0.1:9200", "goosefs.fuse.web.port="},
	} {
		port := freePort(t)
		properties[1] += port
		log := runPaged(t, role, func() {
			reply, err := http.Get("http://127.0.0.1:" + port + "/healthz")
			if err != nil {
				t.Errorf("%v: %v", role, err)
				return
			}
			defer reply.Body.Close()
			if text, err := io.ReadAll(reply.Body); err != nil || string(text) != "ok\n" {
				t.Errorf("%v: %s, %v", role, text, err)
			}
		}, properties...)
		if strings.Contains(log, "level=WARN") {
			t.Errorf("%v: %s", role, log)
		}
		if c, err := net.Dial("tcp", "127.0.0.1:"+port); err == nil {
			c.Close()
			t.Errorf("%v: it still listens", role)
		}
	}
}

// A port that is taken costs the pages and nothing else; the log says which property chooses another.
func TestTakenWebPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	ran := false
	log := runPaged(t, conf.RoleWorker, func() { ran = true }, "goosefs.worker.web.port="+port, "goosefs.worker.web.bind.host=127.0.0.1")
	if !ran || !strings.Contains(log, "choose another goosefs.worker.web.port") || !strings.Contains(log, "address already in use") {
		t.Errorf("ran: %t, log %s", ran, log)
	}
}

func TestNoWebPort(t *testing.T) {
	log := runPaged(t, conf.RoleWorker, func() {}, "goosefs.worker.web.port=0", "goosefs.worker.web.bind.host=no-such-host.invalid")
	if strings.Contains(log, "metrics") {
		t.Error(log)
	}
}

func TestConsoleURL(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	for want, properties := range map[string][]string{
		"http://localhost:9201/": nil,
		"http://m1:80/":          {"goosefs.master.hostname=m1", "goosefs.master.bind.host=0.0.0.0", "goosefs.master.web.port=80"},
		"http://10.0.0.5:9201/":  {"goosefs.master.hostname=m1", "goosefs.network.hosts=m1=10.0.0.5"},
		"http://[::1]:9201/":     {"goosefs.master.hostname=m1", "goosefs.master.web.bind.host=::1"},
	} {
		cfg, err := Env{Properties: properties}.Load(conf.RoleMaster, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if got := ConsoleURL(cfg); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestProfile(t *testing.T) {
	serve := func(addr string) (log string, stop func(), err error) {
		t.Helper()
		cfg, _, err := conf.Load(conf.Input{EtcDir: t.TempDir(), Env: func(string) string { return "" }, Args: []string{profileProperty + "=" + addr}})
		if err != nil {
			t.Fatal(err)
		}
		var lines strings.Builder
		stop, err = profile(cfg, slog.New(slog.NewTextHandler(&lines, nil)))
		return lines.String(), stop, err
	}
	for addr, want := range map[string]string{
		"0.0.0.0:6060": "want a loopback address", ":6060": "want a loopback address", "127.0.0.1": "want a loopback address",
		"example.org:6060": "want a loopback address", "127.0.0.1:99999": "invalid port",
	} {
		if _, _, err := serve(addr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", addr, err, want)
		}
	}
	if log, stop, err := serve(""); err != nil || log != "" {
		t.Errorf("not wanted: %q, %v", log, err)
	} else {
		stop()
	}
	log, stop, err := serve(host.ReservedAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	_, addr, _ := strings.Cut(strings.TrimSpace(log), "address=")
	reply, err := http.Get("http://" + addr + "/debug/pprof/goroutine?debug=1")
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	if text, err := io.ReadAll(reply.Body); err != nil || !strings.Contains(string(text), "goroutine profile") {
		t.Errorf("%.100s, %v", text, err)
	}
	stop()
	if c, err := net.Dial("tcp", addr); err == nil {
		c.Close()
		t.Error("it still listens")
	}
}
