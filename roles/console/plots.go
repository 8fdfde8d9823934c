package console

import (
	"fmt"
	"time"
)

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
