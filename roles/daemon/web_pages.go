package daemon

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/http/pprof"
	"time"

	"goosefs/roles/daemon/metrics"
)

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
