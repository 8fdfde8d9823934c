package bench

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func sample() *Report {
	return &Report{
		Version: "2.1.0", Time: time.Date(2026, 3, 7, 1, 2, 3, 0, time.UTC), CPUs: 2, Local: true, Masters: 3,
		Points: []Point{{
			Files: 1_000_000, Directories: 1000,
			Fill: &Phase{Operation: "create+complete", Clients: 256, Operations: 1_000_000, Seconds: 200, PerSecond: 5000, P50: 20, P99: 80.5, Max: 1000, MasterBusySeconds: 300, ClientBusySeconds: 50},
			Phases: []Phase{
				{Operation: "list", Clients: 8, Operations: 1000, Seconds: 2, PerSecond: 500, P50: 1, P99: 2, Max: 3, Names: 1_000_000, ClientBusySeconds: 1},
				{Operation: "rename", Clients: 8, Operations: 10, Failures: 1, Failure: "no such luck", Seconds: 1, PerSecond: 10, P50: 0.25, P99: 2, Max: 3.14},
			},
			Listing:         Listing{Entries: 100_000, Seconds: []float64{0.5, 0.25, 0.75}},
			SnapshotSeconds: 3.5, SnapshotBytes: 200 << 20,
			Costs:          []Cost{{Master: "m0", Resident: 400 << 20, Anonymous: 100 << 20, Mapped: 300 << 20, Peak: 500 << 20, Journal: 64 << 20, Metastore: 250 << 20}},
			RestartSeconds: 2.345,
			CatchUp:        &CatchUp{Seconds: 12.34, Before: Phase{Clients: 8, PerSecond: 1234.5, P99: 5}, During: Phase{Clients: 8, PerSecond: 1000, P99: 7.5}},
		}},
	}
}

func TestTable(t *testing.T) {
	var got strings.Builder
	if err := sample().writeTable(&got); err != nil {
		t.Fatal(err)
	}
	want := `goosefs 2.1.0, 3 masters on this host, clients on 2 processors, 2026-03-07 01:02:03

1,000,000 files in 1,000 directories
        operation  clients  per second  p50 ms  p99 ms  max ms  names/s  CPU masters  CPU clients  failed
  create+complete      256       5,000   20.00   80.50  1000.0                  1.50         0.25       0
             list        8         500    1.00    2.00     3.0  500,000         0.00         0.50       0
           rename        8          10    0.25    2.00     3.1                  0.00         0.00       1
rename with 8 clients: no such luck

  master  resident  bytes/file  anonymous   mapped     peak  journal  metastore  bytes/file
      m0   400 MiB         419    100 MiB  300 MiB  500 MiB   64 MiB    250 MiB         262

fs ls of 100,000 entries: 0.50 s (median of 3)
snapshot: 3.50 s, 200 MiB
a follower with an empty disk caught up in 12.3 s: creates by 8 clients, p99 5.00 ms before and 7.50 ms meanwhile, 1,234/s and 1,000/s
all masters killed and started: served after 2.35 s
`
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", got.String(), want)
	}
}

func TestJSON(t *testing.T) {
	var text strings.Builder
	want := sample()
	if err := writeJSON(&text, want); err != nil {
		t.Fatal(err)
	}
	var got Report
	if err := json.Unmarshal([]byte(text.String()), &got); err != nil || !reflect.DeepEqual(&got, want) {
		t.Errorf("%v: %+v", err, got)
	}
	if got.failures() != 1 {
		t.Errorf("%d failures", got.failures())
	}
}

func TestLine(t *testing.T) {
	for want, got := range map[string]string{
		"stat, 8 clients: 1,500, 500/s":                      line("stat, 8 clients", 1500, 500, 0, 2*time.Second),
		"fill: 1,500 of 10,000, 500/s, 17s left":             line("fill", 1500, 500, 10_000, 2*time.Second),
		"fill: 500 of 10,000, 0/s":                           line("fill", 500, 500, 10_000, 2*time.Second),
		"fill: 1,234,567 of 10,000,000, 617,283/s, 14s left": line("fill", 1234567, 0, 10_000_000, 2*time.Second),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A quantile is at most 1/32 above the exact one, and never below it.
func TestQuantiles(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Int64Range(0, int64(time.Hour)), 1, 300).Draw(t, "durations")
		var a, b histogram
		for i, v := range values {
			if i%2 == 0 {
				a.add(time.Duration(v))
			} else {
				b.add(time.Duration(v))
			}
		}
		a.merge(&b)
		slices.Sort(values)
		for _, q := range []float64{0, 0.5, 0.99, 1} {
			exact := values[min(int(q*float64(len(values))), len(values)-1)]
			if got := int64(a.quantile(q)); got < exact || got > exact+exact/fine {
				t.Fatalf("quantile %v is %d, exactly %d", q, got, exact)
			}
		}
		if a.total != int64(len(values)) || int64(a.max) != values[len(values)-1] {
			t.Fatalf("%d durations up to %s", a.total, a.max)
		}
	})
	var none histogram
	if none.quantile(0.5) != 0 {
		t.Error("a quantile of nothing")
	}
	var odd histogram
	odd.add(-time.Second) // a clock that was set back
	odd.add(math.MaxInt64)
	if got := odd.quantile(0); got != 0 {
		t.Errorf("the shortest is %s", got)
	}
	if got := odd.quantile(1); got != math.MaxInt64 {
		t.Errorf("the longest is %s", got)
	}
}
