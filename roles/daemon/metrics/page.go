// Package metrics tells Prometheus what a process counts. The parts of a process count for themselves; this package reads them
// when somebody asks.
package metrics

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/meter"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs/link"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Limits of the page: it is read every few seconds by one or two servers.
const (
	requestsAtOnce = 4
	answerWithin   = 10 * time.Second
)

// Handler serves what tell writes, and the state of the Go runtime and of the process, as Prometheus reads it.
func Handler(log *slog.Logger, tell func(*Page)) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collector(tell))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn), ErrorHandling: promhttp.ContinueOnError,
		MaxRequestsInFlight: requestsAtOnce, Timeout: answerWithin,
	})
}

type collector func(*Page)

// Describe names no metrics: which there are depends on what the process does.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements [prometheus.Collector].
func (c collector) Collect(to chan<- prometheus.Metric) { c(&Page{to: to}) }

// Page takes what a process tells. Labels are names and values in turn; there must be a limit to the values.
type Page struct {
	to     chan<- prometheus.Metric
	labels []string // of all
}

// With is the same page, on which everything gets more labels.
func (p *Page) With(labels ...string) *Page {
	return &Page{to: p.to, labels: append(p.labels[:len(p.labels):len(p.labels)], labels...)}
}

// Counter tells a number that only grows while the process lives.
func (p *Page) Counter(name, help string, value float64, labels ...string) {
	p.number(prometheus.CounterValue, name, help, value, labels)
}

// Gauge tells a number as it is.
func (p *Page) Gauge(name, help string, value float64, labels ...string) {
	p.number(prometheus.GaugeValue, name, help, value, labels)
}

func (p *Page) number(kind prometheus.ValueType, name, help string, value float64, labels []string) {
	desc, values := p.describe(name, help, labels)
	p.to <- prometheus.MustNewConstMetric(desc, kind, value, values...)
}

// Histogram tells how long something takes, in seconds.
func (p *Page) Histogram(name, help string, d meter.Distribution, labels ...string) {
	desc, values := p.describe(name, help, labels)
	buckets := make(map[float64]uint64, len(d.AtMost))
	for limit, n := range d.AtMost {
		buckets[limit.Seconds()] = n
	}
	p.to <- prometheus.MustNewConstHistogram(desc, d.Count, d.Sum.Seconds(), buckets, values...)
}

// describe takes names and values of labels apart. Paths need not be UTF-8, but labels must.
func (p *Page) describe(name, help string, labels []string) (*prometheus.Desc, []string) {
	var names, values []string
	for _, list := range [][]string{p.labels, labels} {
		for i := 0; i < len(list); i += 2 {
			names, values = append(names, list[i]), append(values, strings.ToValidUTF8(list[i+1], "\uFFFD"))
		}
	}
	return prometheus.NewDesc(name, help, names, nil), values
}

// Truth is 1 or 0, as Prometheus has it.
func Truth(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// Refusals tells how many calls each limit has refused.
func (p *Page) Refusals(byLimit iter.Seq2[string, int64]) {
	for limit, n := range byLimit {
		p.Counter("goosefs_limit_refusals_total", "Calls that were refused because their user had reached a limit, or their message was too large.", float64(n), "limit", limit)
	}
}

// Requests tells what a process asked of under file systems, by the number of the mount. The leading master tells which path each
// number is: see goosefs_mount_info.
func (p *Page) Requests(byMount map[int64]link.RequestCounts) {
	for _, id := range slices.Sorted(maps.Keys(byMount)) {
		mount, c := strconv.FormatInt(id, 10), byMount[id]
		for _, m := range []struct {
			name  string
			count int64
		}{{"get", c.Get}, {"head", c.Head}, {"list", c.List}, {"put", c.Put}, {"other", c.Other}} {
			p.Counter("goosefs_ufs_requests_total", "Requests to an under file system, repeated ones among them.", float64(m.count), "mount", mount, "method", m.name)
		}
		p.Counter("goosefs_ufs_received_bytes_total", "Bytes that an under file system sent.", float64(c.Received), "mount", mount)
		p.Counter("goosefs_ufs_sent_bytes_total", "Bytes that were sent to an under file system.", float64(c.Sent), "mount", mount)
		p.Counter("goosefs_ufs_errors_total", "Requests without an answer, or with one that says nothing of an object.", float64(c.Errors), "mount", mount)
		p.Counter("goosefs_ufs_throttled_total", "Answers of an under file system that asked for fewer requests.", float64(c.Throttled), "mount", mount)
	}
}

// UsageRequests converts what a master or a worker has counted of its requests to sources into messages, ordered by the mount's number.
func UsageRequests(byMount map[int64]link.RequestCounts) (all []*clusterpb.SourceRequests) {
	for _, mount := range slices.Sorted(maps.Keys(byMount)) {
		c := byMount[mount]
		all = append(all, &clusterpb.SourceRequests{
			MountId: mount, Get: c.Get, List: c.List, Head: c.Head, Put: c.Put, Other: c.Other,
			Received: c.Received, Sent: c.Sent, Errors: c.Errors, Throttled: c.Throttled,
		})
	}
	return all
}

// UsageReport is [UsageRequests] of a process, with the busiest directories of each mount, and the time at which it began to count.
func UsageReport(meters *link.Meters) (all []*clusterpb.SourceRequests, sinceMs int64) {
	since, byMount := meters.Counts()
	all = UsageRequests(byMount)
	for _, mount := range all {
		for _, d := range meters.Busiest(mount.MountId) {
			mount.Directories = append(mount.Directories, &clusterpb.DirectoryRequests{Path: []byte(d.Path), Requests: d.Requests, Listings: d.Listings})
		}
	}
	return all, since.UnixMilli()
}

// Calls counts the calls that the gRPC servers of a process answer. The zero value is ready.
type Calls struct {
	took   meter.ByName // by full method
	failed sync.Map     // numbers, by failure
}

type failure struct {
	method string // in full
	code   codes.Code
}

// ServerOptions have a server's calls counted. They come before others that may refuse calls.
func (c *Calls) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			began := time.Now()
			resp, err := handler(ctx, req)
			c.ended(info.FullMethod, began, err)
			return resp, err
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			began := time.Now()
			err := handler(srv, stream)
			c.ended(info.FullMethod, began, err)
			return err
		}),
	}
}

func (c *Calls) ended(method string, began time.Time, err error) {
	c.took.Of(method).Observe(time.Since(began))
	if err == nil {
		return
	}
	key := failure{method, status.Code(wire.Status(err))}
	n, known := c.failed.Load(key)
	if !known {
		n, _ = c.failed.LoadOrStore(key, new(atomic.Int64))
	}
	n.(*atomic.Int64).Add(1)
}

// Count is how many calls of a method there were, and how many of them did what was asked. A call that another process is to
// answer is none.
func (c *Calls) Count(method string) (all, succeeded int64) {
	all = int64(c.took.Read(method).Count)
	succeeded = all
	c.failed.Range(func(key, n any) bool {
		if f := key.(failure); f.method == method {
			succeeded -= n.(*atomic.Int64).Load()
			if f.code == codes.Unavailable {
				all -= n.(*atomic.Int64).Load()
			}
		}
		return true
	})
	return max(0, all), max(0, succeeded)
}

// Tell writes all that was counted.
func (c *Calls) Tell(p *Page) {
	for method, d := range c.took.All() {
		service, name := split(method)
		p.Histogram("goosefs_rpc_duration_seconds", "Time that a call took; of a stream, until it ended.", d, "service", service, "method", name)
	}
	c.failed.Range(func(key, n any) bool {
		service, name := split(key.(failure).method)
		p.Counter("goosefs_rpc_failures_total", "Calls that ended with an error, by gRPC's code; NotFound is one, too.",
			float64(n.(*atomic.Int64).Load()), "service", service, "method", name, "code", key.(failure).code.String())
		return true
	})
}

// split gives the service, without its package, and the method of a full name: /package.Service/Method.
func split(method string) (service, name string) {
	service, name = path.Split(method)
	service = path.Base(service)
	return service[strings.LastIndexByte(service, '.')+1:], name
}
