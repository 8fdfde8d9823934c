package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"goosefs/roles/daemon/metrics"
)

// FORMERLY Package web serves the pages of a process: metrics, whether it lives and does its job, and a page that links them or, on a master,
// the console.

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
