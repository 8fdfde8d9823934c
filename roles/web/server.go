// Package web serves the pages of a process: metrics, whether it lives and does its job, and a page that links them or, on a master,
// the console.
package web

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"goosefs/roles/metrics"
)

// Options are what is known of a process before its service has started.
type Options struct {
	Role     string // master, worker or mount
	Version  string // of GooseFS, as clients see it
	Release  string // of this program
	Profiles bool   // whether the profiles of the Go runtime are served, too
	Log      *slog.Logger
}

// Service is what the process is there for. What is nil is not served.
type Service struct {
	Alive   func()                       // does not return while the service is stuck
	Ready   func(context.Context) error  // why the service does not do its job
	Leader  func(context.Context) string // the address of the leading master
	Metrics func(*metrics.Page)          // tells what the service counts
	Console http.Handler                 // gets the front page, and all paths that have no page here
	Events  http.Handler                 // gets the notifications of buckets
	Hosts   []string                     // the names that the console answers to, besides localhost and IP addresses
}

// Server serves the pages. A nil Server serves none.
type Server struct {
	options Options
	http    *http.Server
	service atomic.Pointer[Service] // nil: it has not started, or is stopping
	stopped atomic.Bool             // the latter
	pulse   pulse
	ended   chan struct{}
}

const (
	headerWithin = 10 * time.Second
	idleFor      = 2 * time.Minute
	headerMost   = 16 << 10
)

// Serve answers on l, at once: pages say that the service is starting until [Server.Follow] tells of it.
func Serve(l net.Listener, o Options) *Server {
	s := &Server{options: o, ended: make(chan struct{})}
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
func (s *Server) Follow(service Service) {
	if s != nil {
		s.service.Store(&service)
	}
}

// Stopping says that the service is about to end: it is not asked any more.
func (s *Server) Stopping() {
	if s != nil {
		s.stopped.Store(true)
		s.service.Store(nil)
	}
}

// Close ends the server.
func (s *Server) Close() {
	if s != nil {
		s.http.Close()
		<-s.ended
	}
}
