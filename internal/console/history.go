package console

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"goosefs/client"
)

const (
	sampleEvery = 5 * time.Second
	historyFor  = time.Hour
)

// history is what the cluster has read in the last hour, as far as this master has run. Each master keeps its own, in memory.
type history struct {
	mu      sync.Mutex
	samples []sample // the oldest first
}

// traffic is in bytes.
type traffic struct {
	Cache  int64 // that readers got from the cache
	Source int64 // that workers fetched from sources
}

func (t traffic) plus(o traffic) traffic { return traffic{t.Cache + o.Cache, t.Source + o.Source} }

// Total is the sum of both.
func (t traffic) Total() int64 { return t.Cache + t.Source }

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
	for last := (reading{at: time.Now()}); ; {
		if now, err := read(ctx, f); err == nil {
			h.add(between(last, now))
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
	local, err := f.LocalReads(ctx)
	r = reading{time.Now(), map[string]counter{
		fmt.Sprint(state.AnsweredBy, " ", state.Started.UnixMilli()): {state.Now.Sub(state.Started), traffic{Cache: local}},
	}}
	for _, w := range workers {
		r.counters[fmt.Sprint(w.ID, " ", w.Since.UnixMilli())] = counter{state.Now.Sub(w.Since), traffic{w.FromCache, w.FromUFS}}
	}
	return r, err
}

// between is what happened from one reading to the next. A counter that is new counts only if it began in that time.
func between(last, now reading) sample {
	s := sample{from: last.at, to: now.at}
	for key, c := range now.counters {
		if before, known := last.counters[key]; known || c.age <= now.at.Sub(last.at) {
			s.traffic = s.plus(traffic{max(0, c.Cache-before.Cache), max(0, c.Source-before.Source)})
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
