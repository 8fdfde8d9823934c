// Package metrics tells Prometheus what a process counts. The parts of a process count for themselves; this package reads them
// when somebody asks.
package metrics

import (
	"log/slog"
	"net/http"
	"strings"
	"time"

	"goosefs/internal/meter"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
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
