package meter

import (
	"maps"
	"sync"
	"testing"
	"time"
)

// Every duration is in the first bucket whose limit it does not exceed.
func TestBuckets(t *testing.T) {
	for d, limit := range map[time.Duration]time.Duration{
		-time.Second: 16 * time.Microsecond, 0: 16 * time.Microsecond, 16 * time.Microsecond: 16 * time.Microsecond,
		16*time.Microsecond + 1: 32 * time.Microsecond, 32 * time.Microsecond: 32 * time.Microsecond,
		time.Millisecond: 1024 * time.Microsecond, time.Second: 1048576 * time.Microsecond,
		16777216 * time.Microsecond: 16777216 * time.Microsecond, 16777216*time.Microsecond + 1: 0, time.Hour: 0,
	} {
		var h Histogram
		h.Observe(d)
		got := h.Read()
		if got.Count != 1 || got.Sum != max(d, 0) || len(got.AtMost) != buckets {
			t.Errorf("%s: %+v", d, got)
		}
		for at, n := range got.AtMost {
			if want := limit != 0 && at >= limit; (n == 1) != want {
				t.Errorf("%s: %d within %s", d, n, at)
			}
		}
	}
}

func TestByName(t *testing.T) {
	var b ByName
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 100 {
				b.Of("read").Observe(time.Millisecond)
				b.Of("open").Observe(time.Second)
			}
		})
	}
	all.Wait()
	got := maps.Collect(b.All())
	if len(got) != 2 || got["read"].Count != 800 || got["read"].Sum != 800*time.Millisecond || got["open"].AtMost[32*time.Microsecond] != 0 {
		t.Errorf("%+v", got)
	}
}
