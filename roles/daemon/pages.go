package daemon

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/wire"
	"goosefs/roles/daemon/metrics"
)

// The web pages of a process are its metrics, whether it lives and does its job, and a front page that links them. On a master, the console
// takes the place of the front page.

// PageOptions are what is known of a process before its service has started.
type PageOptions struct {
	Role     string // master, worker or mount
	Version  string // of GooseFS, as clients see it
	Release  string // of this program
	Profiles bool   // whether the profiles of the Go runtime are served, too
	Log      *slog.Logger
}

// PageService is what the process is there for. What is nil is not served.
type PageService struct {
	Alive   func()                       // does not return while the service is stuck
	Ready   func(context.Context) error  // why the service does not do its job
	Leader  func(context.Context) string // the address of the leading master
	Metrics func(*metrics.Page)          // tells what the service counts
	Console http.Handler                 // gets the front page, and all paths that have no page here
	Events  http.Handler                 // gets the notifications of buckets
	Hosts   []string                     // the names that the console answers to, besides localhost and IP addresses
}

// PageServer serves the pages. A nil Server serves none.
type PageServer struct {
	options PageOptions
	http    *http.Server
	service atomic.Pointer[PageService] // nil: it has not started, or is stopping
	stopped atomic.Bool                 // the latter
	pulse   pulse
	ended   chan struct{}
}

const (
	headerWithin = 10 * time.Second
	idleFor      = 2 * time.Minute
	headerMost   = 16 << 10
)

// ServePages answers on l, at once: pages say that the service is starting until [PageServer.Follow] tells of it.
func ServePages(l net.Listener, o PageOptions) *PageServer {
	s := &PageServer{options: o, ended: make(chan struct{})}
	s.http = &http.Server{
		Handler: s.pages(), ReadHeaderTimeout: headerWithin, IdleTimeout: idleFor, MaxHeaderBytes: headerMost,
		ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug), // what strangers send is their business
	}
	go func() {
		defer close(s.ended)
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			o.Log.Warn("cannot serve the web pages any longer", "err", err)
		}
	}()
	return s
}

// Follow tells of the service, which has started.
func (s *PageServer) Follow(service PageService) {
	if s != nil {
		s.service.Store(&service)
	}
}

// Stopping says that the service is about to end: it is not asked any more.
func (s *PageServer) Stopping() {
	if s != nil {
		s.stopped.Store(true)
		s.service.Store(nil)
	}
}

// Close ends the server.
func (s *PageServer) Close() {
	if s != nil {
		s.http.Close()
		<-s.ended
	}
}

// readyWithin is how long a service may take to say whether it does its job.
const readyWithin = 3 * time.Second

func (s *PageServer) pages() http.Handler {
	mux := http.NewServeMux()
	numbers := metrics.Handler(s.options.Log, s.metrics)
	mux.Handle("GET /metrics", numbers)
	mux.Handle("GET /metrics/prometheus", numbers) // where GooseFS has them
	mux.Handle("GET /metrics/prometheus/", numbers)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, r *http.Request) { answer(w, s.healthy(r.Context())) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) { answer(w, s.ready(r.Context())) })
	mux.HandleFunc("POST /events", s.events)
	mux.HandleFunc("/", s.others)
	if s.options.Profiles {
		Profiles(mux)
	}
	return mux
}

// Profiles adds the profiles of the Go runtime to mux.
func Profiles(mux *http.ServeMux) {
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
}

func (s *PageServer) metrics(p *metrics.Page) {
	p.Gauge("goosefs_build_info", "1, with the role of this process and the versions of GooseFS and of this program.", 1,
		"role", s.options.Role, "version", s.options.Version, "release", s.options.Release)
	if service := s.service.Load(); service != nil && service.Metrics != nil {
		service.Metrics(p)
	}
}

func (s *PageServer) events(w http.ResponseWriter, r *http.Request) {
	switch service := s.service.Load(); {
	case service == nil:
		answer(w, s.ready(r.Context()))
	case service.Events == nil:
		http.NotFound(w, r)
	default:
		service.Events.ServeHTTP(w, r)
	}
}

// answer is ok, or 503 and why not.
func answer(w http.ResponseWriter, err error) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintln(w, err)
		return
	}
	fmt.Fprintln(w, "ok")
}

// healthy says why this process should be killed. One that is starting or stopping should not.
func (s *PageServer) healthy(ctx context.Context) error {
	service := s.service.Load()
	if service == nil || service.Alive == nil {
		return nil
	}
	return s.pulse.check(ctx, service.Alive)
}

// ready says why this process does not do its job.
func (s *PageServer) ready(ctx context.Context) error {
	service := s.service.Load()
	switch {
	case s.stopped.Load():
		return errors.New("the " + s.options.Role + " is stopping")
	case service == nil:
		return errors.New("the " + s.options.Role + " is starting")
	case service.Ready == nil:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	return service.Ready(ctx)
}

// front is the page that links the others.
func (s *PageServer) front(w http.ResponseWriter, r *http.Request, note string) {
	facts := struct {
		PageOptions
		Leader, State, Note string
	}{PageOptions: s.options, Note: note, State: "ready"}
	if err := s.ready(r.Context()); err != nil {
		facts.State = "not ready: " + err.Error()
	}
	if service := s.service.Load(); service != nil && service.Leader != nil {
		ctx, cancel := context.WithTimeout(r.Context(), readyWithin)
		defer cancel()
		facts.Leader = service.Leader(ctx)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if err := template.Must(template.New("front").Parse(frontPage)).Execute(w, facts); err != nil {
		s.options.Log.Debug("cannot send a web page", "err", err)
	}
}

const frontPage = `<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<title>goosefs {{.Role}}</title>
<h1>goosefs {{.Role}}</h1>
<p>{{.State}}</p>
{{with .Note}}<p>{{.}}</p>
{{end}}<ul>
<li>version: {{.Version}}, release {{.Release}}</li>
<li>leading master: {{or .Leader "unknown"}}</li>
</ul>
<ul>
<li><a href="/metrics">/metrics</a>: for Prometheus</li>
<li><a href="/healthz">/healthz</a>: whether the process is alive</li>
<li><a href="/readyz">/readyz</a>: whether it does its job</li>
{{if .Profiles}}<li><a href="/debug/pprof/">/debug/pprof/</a>: profiles of the Go runtime</li>
{{end}}</ul>
`

// stuckAfter is how long a service may take to show that it lives. Its checks go through memory, or one call of the kernel.
const stuckAfter = 5 * time.Second

// pulse asks a service whether it lives. However many ask, one question at a time is under way: it may never be answered.
type pulse struct {
	mu struct {
		sync.Mutex
		answered chan struct{} // closed when the question under way is; nil: there is none
		since    time.Time
	}
}

// check returns nil when alive returns, or an error if it does not in time.
func (p *pulse) check(ctx context.Context, alive func()) error {
	answered, since := p.ask(alive)
	ctx, cancel := context.WithTimeout(ctx, stuckAfter)
	defer cancel()
	select {
	case <-answered:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stuck: no answer for %s", time.Since(since).Round(time.Second))
	}
}

func (p *pulse) ask(alive func()) (answered <-chan struct{}, since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.answered == nil {
		done := make(chan struct{})
		p.mu.answered, p.mu.since = done, time.Now()
		go func() {
			alive()
			p.mu.Lock()
			defer p.mu.Unlock()
			p.mu.answered = nil
			close(done)
		}()
	}
	return p.mu.answered, p.mu.since
}

const unknownHost = "The console does not answer to this host name. Open it by the master's IP address, or add the name to goosefs.master.web.hosts."

// notS3 is for S3 clients. They take a page that comes with 200 for an internal error, and try again.
const notS3 = "<Error><Code>InvalidRequest</Code><Message>This port serves web pages. S3 is served by goosefs proxy, at port 9211 by default.</Message></Error>"

// others serves the console. Without one, and under a name that it does not answer to, there is only the front page.
func (s *PageServer) others(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.Header.Get("Authorization"), "AWS") {
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(http.StatusBadRequest)
		io.WriteString(w, notS3)
		return
	}
	note := ""
	if service := s.service.Load(); service != nil && service.Console != nil {
		if isOwnHost(r.Host, service.Hosts) {
			service.Console.ServeHTTP(w, r)
			return
		}
		note = unknownHost
	}
	switch {
	case r.URL.Path == "/" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		s.front(w, r, note)
	case note != "":
		http.Error(w, note, http.StatusMisdirectedRequest)
	default:
		http.NotFound(w, r)
	}
}

// isOwnHost says whether the Host header of a request names this server. A foreign site can make its own name lead here, and its
// scripts could then read the pages.
func isOwnHost(header string, names []string) bool {
	host, _, err := net.SplitHostPort(header)
	if err != nil {
		host = strings.Trim(header, "[]")
	}
	host = strings.TrimSuffix(host, ".")
	same := func(name string) bool { return name != "" && strings.EqualFold(strings.TrimSuffix(name, "."), host) }
	return net.ParseIP(host) != nil || same("localhost") || slices.ContainsFunc(names, same)
}

// Site is where a process serves its pages.
type Site struct {
	role       string
	Port, bind string                  // properties
	Host       func(*conf.Conf) string // unless there is an address to bind to
}

// SiteOf is that of a process of the given role.
func SiteOf(role conf.Role) Site {
	outward := func(c *conf.Conf) string {
		host, _ := OwnAddress(wire.TCP{Hosts: c.HostTable()}, c.MasterAddresses())
		return host
	}
	switch role {
	case conf.RoleMaster:
		return Site{"master", "goosefs.master.web.port", "goosefs.master.web.bind.host", func(c *conf.Conf) string { return c.String("goosefs.master.hostname") }}
	case conf.RoleProxy:
		return Site{"proxy", "goosefs.proxy.metrics.port", "goosefs.proxy.web.bind.host", outward}
	case conf.RoleWorker:
		return Site{"worker", "goosefs.worker.web.port", "goosefs.worker.web.bind.host", func(c *conf.Conf) string {
			if host := c.String("goosefs.worker.hostname"); host != "" {
				return host
			}
			return outward(c)
		}}
	}
	return Site{"mount", "goosefs.fuse.web.port", "goosefs.fuse.web.bind.host", outward}
}

// openPages serves the pages of a process, unless its port is 0. Nothing depends on them: if they cannot be served, that is a
// warning.
func openPages(e Env, role conf.Role, cfg *conf.Conf, log *slog.Logger) *PageServer {
	site := SiteOf(role)
	port := cfg.Int(site.Port)
	if port == 0 {
		return nil
	}
	host := cfg.String(site.bind)
	if host == "" {
		host = site.Host(cfg)
	}
	l, err := network(cfg, wire.TCP{Hosts: cfg.HostTable()}).Listen(wire.HostPort(host, port))
	if listensElsewhere(err) {
		log.Warn("cannot serve metrics and health checks: the address is not one of this host", "err", err)
		return nil
	}
	if err != nil {
		log.Warn("cannot serve metrics and health checks; choose another "+site.Port+", or 0 for none", "err", err)
		return nil
	}
	log.Debug("metrics and health checks are served", "address", l.Addr())
	return ServePages(l, PageOptions{Role: site.role, Version: e.Version, Release: e.Release, Profiles: cfg.Bool("goosefs.web.profile.enabled"), Log: log})
}

// WithCertificates adds the state of a process's certificates to its metrics, which may be nil.
func WithCertificates(others func(*metrics.Page), cfg *conf.Conf, role conf.Role) func(*metrics.Page) {
	return func(p *metrics.Page) {
		if others != nil {
			others(p)
		}
		p.Gauge("goosefs_certificate_problems", "Certificates of this process that cannot be used, or are near their end and were not renewed.",
			float64(len(hostcheck.CertificateFindings(cfg, role, time.Now()))))
	}
}

// ConsoleURL is where a browser finds a master's console. A browser does not know the names of goosefs.network.hosts.
func ConsoleURL(cfg *conf.Conf) string {
	site := SiteOf(conf.RoleMaster)
	host := cfg.String(site.bind)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = site.Host(cfg)
	}
	return "http://" + wire.TCP{Hosts: cfg.HostTable()}.Resolve(wire.HostPort(host, cfg.Int(site.Port))) + "/"
}

// consoleHosts are the names under which browsers may reach a master's console.
func consoleHosts(cfg *conf.Conf) []string {
	site := SiteOf(conf.RoleMaster)
	own, _ := os.Hostname() // without it, the other names do
	return append([]string{own, site.Host(cfg), cfg.String(site.bind)}, cfg.List("goosefs.master.web.hosts")...)
}

const profileProperty = "goosefs.profile.address"

// profile serves the profiles of the Go runtime (net/http/pprof) at the configured address, if there is one. Only this host
// may read them, because they show names and addresses. stop ends it.
func profile(cfg *conf.Conf, log *slog.Logger) (stop func(), err error) {
	addr := cfg.String(profileProperty)
	if addr == "" {
		return func() {}, nil
	}
	if err := loopback(addr); err != nil {
		return nil, err
	}
	l, err := Admitting(cfg, wire.TCP{}).Listen(addr)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", profileProperty, err)
	}
	mux := http.NewServeMux()
	Profiles(mux)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Warn("cannot serve profiles any longer", "err", err)
		}
	}()
	log.Info("profiles are served", "address", l.Addr())
	return func() {
		server.Close() // of the listener: nothing depends on it
		<-ended
	}, nil
}

// loopback refuses addresses that other hosts can reach.
func loopback(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	if err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return fmt.Errorf("%s=%s: want a loopback address, such as 127.0.0.1:6060", profileProperty, addr)
	}
	return nil
}
