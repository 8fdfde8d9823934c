package console

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

const (
	sampleEvery = 5 * time.Second
	historyFor  = time.Hour
)

// history is what the cluster has done in the last hour, as far as this master has run. Each master keeps its own, in memory.
type history struct {
	mu      sync.Mutex
	samples []sample // the oldest first
}

// traffic is what the cluster has done in some time.
type traffic struct {
	Cache   int64 // hits; in a reading, all bytes that were read
	Source  int64 // bytes that workers fetched from sources
	Written int64 // bytes that clients wrote to workers

	Changes           int64 // of the namespace
	Failed            int64 // reads and writes of workers
	Reads, ReadMicros int64 // of workers, and the time that they took together

	Loaded, Passthrough int64 // the part of Source that is no miss; bytes that the kernel has read itself, at most
}

// combine applies f to each count of two.
func (t traffic) combine(o traffic, f func(a, b int64) int64) traffic {
	return traffic{
		f(t.Cache, o.Cache), f(t.Source, o.Source), f(t.Written, o.Written),
		f(t.Changes, o.Changes), f(t.Failed, o.Failed), f(t.Reads, o.Reads), f(t.ReadMicros, o.ReadMicros),
		f(t.Loaded, o.Loaded), f(t.Passthrough, o.Passthrough),
	}
}

func (t traffic) plus(o traffic) traffic {
	return t.combine(o, func(a, b int64) int64 { return a + b })
}

// Total is the sum of the bytes that were read.
func (t traffic) Total() int64 { return t.Cache + t.Source }

// Wanted is the sum of hits and misses.
func (t traffic) Wanted() int64 { return t.Total() - t.Loaded }

// sample is the traffic between two readings.
type sample struct {
	from, to time.Time
	traffic
}

// reading is what all processes have counted at one moment, by process and the time since which it counts.
type reading struct {
	at       time.Time
	counters map[string]counter
}

type counter struct {
	age time.Duration // for how long it has counted
	traffic
}

// record takes samples until ctx ends. While no master leads there are none, and the next one covers that time.
func (h *history) record(ctx context.Context, f *client.FS) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	var ledger wire.HitLedger
	for last := (reading{at: time.Now()}); ; {
		if now, err := read(ctx, f); err == nil {
			s := between(last, now)
			s.Cache = ledger.Hits(s.Cache, s.Source-s.Loaded)
			h.add(s)
			last = now
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// read asks for the counters of fsadmin report metrics. The leader has those of clients that read a worker's disk themselves.
func read(ctx context.Context, f *client.FS) (r reading, err error) {
	ctx, cancel := context.WithTimeout(ctx, sampleEvery)
	defer cancel()
	workers, err := f.Workers(ctx)
	if err != nil {
		return r, err
	}
	state, err := f.Cluster(ctx)
	if err != nil {
		return r, err
	}
	health, err := f.Health(ctx, false)
	if err != nil {
		return r, err
	}
	metrics, err := f.MasterMetrics(ctx)
	local := wire.HitsOfClients(metrics)
	r = reading{time.Now(), map[string]counter{
		fmt.Sprint(state.AnsweredBy, " ", state.Started.UnixMilli()): {state.Now.Sub(state.Started), traffic{Cache: local.Read, Passthrough: local.Passthrough, Changes: health.Changes}},
	}}
	for _, w := range workers {
		r.counters[fmt.Sprint(w.ID, " ", w.Since.UnixMilli())] = counter{state.Now.Sub(w.Since), traffic{
			Cache: w.Traffic.Read, Source: w.FromUFS, Loaded: w.FromUFS - w.Traffic.Misses,
			Written: w.Written, Failed: w.Failed, Reads: w.Reads, ReadMicros: w.ReadTime.Microseconds(),
		}}
	}
	return r, err
}

// between is what happened from one reading to the next. A counter that is new counts only if it began in that time.
func between(last, now reading) sample {
	s := sample{from: last.at, to: now.at}
	for key, c := range now.counters {
		if before, known := last.counters[key]; known || c.age <= now.at.Sub(last.at) {
			s.traffic = s.plus(c.combine(before.traffic, func(now, was int64) int64 { return max(0, now-was) }))
		}
	}
	return s
}

func (h *history) add(s sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = append(slices.DeleteFunc(h.samples, func(old sample) bool { return s.to.Sub(old.to) > historyFor }), s)
}

func (h *history) all() []sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.samples)
}

// chart is the traffic of a span of time that ends now, in columns of equal length.
type chart struct {
	Span    time.Duration
	Top     int64 // bytes a second at the upper edge
	Columns []column
	traffic // of the whole span
}

// column is drawn one unit wide, in a picture that is 100 units high, from the top.
type column struct {
	Ago  time.Duration
	Rate traffic // bytes a second

	sum     traffic
	covered time.Duration // by samples

	CacheY, CacheHeight   float64
	SourceY, SourceHeight float64
	RatioY, RatioHeight   float64
}

// chartOf draws the last hour, or a shorter time while there are no older samples.
func chartOf(samples []sample, now time.Time) chart {
	known := time.Duration(0)
	if len(samples) > 0 {
		known = now.Sub(samples[0].from)
	}
	c, step := chart{Span: historyFor, Top: 1 << 10}, time.Minute
	switch {
	case known <= 5*time.Minute:
		c.Span, step = 5*time.Minute, 10*time.Second // clients report their own reads that often
	case known <= 20*time.Minute:
		c.Span, step = 20*time.Minute, 20*time.Second
	}
	for from := now.Truncate(step).Add(step - c.Span); !from.After(now); from = from.Add(step) {
		sum, covered := within(samples, from, from.Add(step))
		col := column{Ago: now.Sub(from), sum: sum, covered: covered}
		if seconds := covered.Seconds(); seconds > 0 {
			col.Rate = traffic{Cache: int64(float64(sum.Cache) / seconds), Source: int64(float64(sum.Source) / seconds)}
		}
		for c.Top < col.Rate.Total() {
			c.Top *= 2
		}
		c.traffic, c.Columns = c.plus(sum), append(c.Columns, col)
	}
	for i := range c.Columns {
		col := &c.Columns[i]
		col.CacheHeight, col.SourceHeight, col.RatioHeight = share(col.Rate.Cache, c.Top), share(col.Rate.Source, c.Top), share(col.Rate.Cache, col.Rate.Wanted())
		col.CacheY, col.RatioY = 100-col.CacheHeight, 100-col.RatioHeight
		col.SourceY = col.CacheY - col.SourceHeight
	}
	return c
}

// Half is the rate at half the height.
func (c chart) Half() int64 { return c.Top / 2 }

// within adds up the parts of samples that lie between two times, and says how much of that time they cover.
func within(samples []sample, from, to time.Time) (sum traffic, covered time.Duration) {
	for _, s := range samples {
		length := s.to.Sub(s.from)
		if common := min(length, to.Sub(from), s.to.Sub(from), to.Sub(s.from)); common > 0 {
			part := float64(common) / float64(length)
			sum = sum.combine(s.traffic, func(have, n int64) int64 { return have + int64(math.Round(part*float64(n))) })
			covered += common
		}
	}
	return sum, covered
}

// plot is a chart of one quantity, over the columns of a [chart].
type plot struct {
	Title, Legend string
	None          string // says that there is no bar
	Top, Half     string
	Bars          []bar
}

// bar is drawn one unit wide, in a picture that is 100 units high, from the top.
type bar struct {
	X         int
	Y, Height float64
	Ago       time.Duration
	Text      string
}

// Plots are the charts of writes, errors and latency.
func (c chart) Plots() []plot {
	perMinute := func(n int64, col column) int64 { return int64(float64(n)/col.covered.Minutes() + 0.999) }
	micros := func(n int64) string { return (time.Duration(n) * time.Microsecond).String() }
	return []plot{
		c.plot(plot{Title: "Writes", Legend: "bytes to workers", None: "Nothing was written to a worker"}, 1<<10,
			func(col column) int64 { return int64(float64(col.sum.Written) / col.covered.Seconds()) },
			func(n int64) string { return size(n) + "/s" }),
		c.plot(plot{Title: "Changes", Legend: "of the namespace, small files included", None: "Nothing was changed"}, 2,
			func(col column) int64 { return perMinute(col.sum.Changes, col) },
			func(n int64) string { return count(n) + "/min" }),
		c.plot(plot{Title: "Errors", Legend: "reads and writes that workers failed", None: "Nothing has failed"}, 2,
			func(col column) int64 { return perMinute(col.sum.Failed, col) },
			func(n int64) string { return count(n) + "/min" }),
		c.plot(plot{Title: "Latency", Legend: "mean time of a read from a worker", None: "Nothing was read from a worker"}, 1000,
			func(col column) int64 { return col.sum.ReadMicros / max(1, col.sum.Reads) }, micros),
	}
}

// plot gives p its bars and its scale, whose top is at least top.
func (c chart) plot(p plot, top int64, value func(column) int64, format func(int64) string) plot {
	values := make([]int64, len(c.Columns))
	for i, col := range c.Columns {
		if col.covered > 0 {
			values[i] = value(col)
		}
		for top < values[i] {
			top *= 2
		}
	}
	for i, n := range values {
		if n > 0 {
			height := max(1, share(n, top))
			p.Bars = append(p.Bars, bar{X: i, Y: 100 - height, Height: height, Ago: c.Columns[i].Ago, Text: format(n)})
		}
	}
	if len(p.Bars) > 0 {
		p.Top, p.Half = format(top), format(top/2)
	}
	return p
}

// Label describes the plot for those who cannot see it.
func (p plot) Label() string {
	if len(p.Bars) == 0 {
		return p.None
	}
	return fmt.Sprintf("%s, %s: lately %s", p.Title, p.Legend, p.Bars[len(p.Bars)-1].Text)
}
