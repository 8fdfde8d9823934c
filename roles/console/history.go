package console

import (
	"context"
	"fmt"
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
