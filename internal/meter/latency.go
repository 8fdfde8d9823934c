// Package meter has counters of a bounded size for busy paths. A [Histogram] counts how long things take, and costs its writers two atomic
// additions. [Hotspots] finds the directories that cause most requests.
package meter

import (
	"iter"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// The buckets of a histogram end at 16 µs, 32 µs, and so on up to 16.8 s; one more has what took longer.
const (
	shortest = 4 // the first bucket ends at 2^shortest µs
	buckets  = 21
)

// Histogram counts durations in buckets, each of which is twice as wide as the one before. The zero value is ready.
type Histogram struct {
	counts [buckets + 1]atomic.Uint64
	sum    atomic.Int64 // ns
}

// Observe counts one duration.
func (h *Histogram) Observe(d time.Duration) {
	d = max(d, 0)
	h.counts[bucket(d)].Add(1)
	h.sum.Add(int64(d))
}

// bucket is the first that ends at d or later.
func bucket(d time.Duration) int {
	micros := uint64((d + time.Microsecond - 1) / time.Microsecond)
	if micros <= 1<<shortest {
		return 0
	}
	return min(bits.Len64(micros-1)-shortest, buckets)
}

// Read returns what was counted so far.
func (h *Histogram) Read() Distribution {
	d := Distribution{Sum: time.Duration(h.sum.Load()), AtMost: make(map[time.Duration]uint64, buckets)}
	for i := range h.counts {
		d.Count += h.counts[i].Load()
		if i < buckets {
			d.AtMost[time.Microsecond<<(shortest+i)] = d.Count
		}
	}
	return d
}

// Distribution is what a histogram has counted.
type Distribution struct {
	Count  uint64
	Sum    time.Duration
	AtMost map[time.Duration]uint64 // how many took no longer than each limit
}

// ByName has a histogram for each name. There is no limit to the names: they must not come from outside. The zero value is
// ready.
type ByName struct{ histograms sync.Map }

// Of is the histogram of a name.
func (b *ByName) Of(name string) *Histogram {
	h, known := b.histograms.Load(name)
	if !known {
		h, _ = b.histograms.LoadOrStore(name, new(Histogram))
	}
	return h.(*Histogram)
}

// Read returns what was counted under a name.
func (b *ByName) Read(name string) Distribution {
	if h, known := b.histograms.Load(name); known {
		return h.(*Histogram).Read()
	}
	return Distribution{}
}

// All yields what was counted under each name, in no order.
func (b *ByName) All() iter.Seq2[string, Distribution] {
	return func(yield func(string, Distribution) bool) {
		b.histograms.Range(func(name, h any) bool { return yield(name.(string), h.(*Histogram).Read()) })
	}
}
