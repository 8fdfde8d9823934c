package link_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/linktest"
	"goosefs/ufs/link"
)

var seed = flag.Uint64("seed", 1, "of the faults of the model store")

const (
	kib, mib = 1 << 10, 1 << 20
	mbit     = 1e6 / 8
	ms       = time.Millisecond
)

var scratch [64 * mib]byte // the model never writes to it

func read(ctx context.Context, c *linktest.Client, name any, n int64, done *atomic.Int64) error {
	r, err := c.Open(ctx, fmt.Sprint(name), 0, n)
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		n, err := r.Read(scratch[:])
		if done.Add(int64(n)); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// The link alone, which can fill lines that are too fast for the real cache of the scheduler's TestModelLines.
func TestModelLines(t *testing.T) {
	for i, c := range []struct {
		mbits, speed float64
		delay        time.Duration
		size         int64
		priority     link.Priority
		slots        int
	}{
		{20, 100e6, 1 * ms, 8 * mib, link.Readahead, 0},
		{20, 100e6, 200 * ms, 2 * mib, link.Demand, 0},
		{20, 100e6, 30 * ms, 16 * kib, link.Prefetch, 0},
		{20, 200e3, 30 * ms, 200 * kib, link.Prefetch, 0},
		{200, 1e6, 200 * ms, 8 * mib, link.Readahead, 0},
		{200, 100e6, 30 * ms, 8 * mib, link.Readahead, 0},
		{200, 100e6, 200 * ms, 100 * kib, link.Bulk, 0},
		{1000, 4e6, 100 * ms, 8 * mib, link.Bulk, 0},
		{200, 10e6, 1000 * ms, 2 * mib, link.Readahead, 0},
		{10_000, 10e6, 200 * ms, 8 * mib, link.Readahead, 0},
		{10_000, 20e6, 20 * ms, 8 * mib, link.Readahead, 16},
		{100_000, 1000e6, 1 * ms, 64 * mib, link.Readahead, 0},
		{100_000, 200e6, 200 * ms, 8 * mib, link.Demand, 0},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				line := &linktest.Line{Store: &linktest.Store{Seed: *seed, Faults: 0.01, Slots: c.slots}, Rate: c.mbits * mbit, Speed: c.speed, Delay: c.delay}
				client := linktest.NewClient(line, link.Options{})
				each := float64(c.size) / (c.delay.Seconds() + float64(c.size)/c.speed)
				tr := linktest.Trial{
					Line: line, Outage: linktest.Refusing + linktest.Outage((uint64(i)+*seed)%3), Measure: 10 * time.Second,
					Allowed: min(line.Rate, each*float64(cmp.Or(c.slots, link.MaxRequests))),
					Small: func(ctx context.Context, i int) error {
						return read(ctx, client, i, linktest.SmallRead, new(atomic.Int64))
					},
				}
				var names atomic.Int64
				for range link.MaxRequests {
					tr.Work = append(tr.Work, func(ctx context.Context, done *atomic.Int64) error {
						return read(link.WithPriority(ctx, c.priority), client, names.Add(1), c.size, done)
					})
				}
				tr.Run(t)
			})
		})
	}
}
