package console

import (
	"math"
	"time"
)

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
