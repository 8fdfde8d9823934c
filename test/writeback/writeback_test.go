package writeback

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/raftlog"
	"goosefs/test/need"
)

var (
	seed  = flag.Uint64("seed", 0, "run this seed only, and tell all about it")
	seeds = flag.Uint64("seeds", 0, "how many seeds to run; 0: a share")
	first = flag.Uint64("first", 1, "the first of them")
	logs  = flag.Bool("log", false, "show what masters, workers and clients log")
	hangs = flag.Duration("hangs", 3*time.Minute, "how long a run may take, in real time")
	brief = flag.Bool("brief", false, "show no history of a seed that fails")
)

// Without flags, the tests run the seeds up to lastSeed: with -short those up to lastShortSeed.
const lastShortSeed, lastSeed = 10, 100

func TestMain(m *testing.M) {
	flag.Parse()
	raftlog.SetSegmentBytes(256 << 10)
	debug.SetGCPercent(800)
	debug.SetMemoryLimit(3 << 30) // pools keep a finished world alive for two collections, so the heap would grow with each
	dir, err := os.MkdirTemp("/dev/shm", "goosefs-writeback-")
	if err == nil { // syncs cost nothing there
		os.Setenv("GOTMPDIR", dir)
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

func TestFirstSeeds(t *testing.T) {
	if *seed != 0 || *seeds != 0 {
		t.Skip("TestSeeds runs the seeds that the flags name")
	}
	runSeeds(t, 1, lastShortSeed)
}

// Later seeds that have found a mistake.
func TestRegressionSeeds(t *testing.T) {
	if *seed != 0 || *seeds != 0 {
		t.Skip("TestSeeds runs the seeds that the flags name")
	}
	for _, n := range []uint64{466, 1573, 1958, 2509, 3046} {
		t.Run(fmt.Sprint(n), func(t *testing.T) { simulate(t, newWorld(planOf(n))) })
	}
}

func TestSeeds(t *testing.T) {
	switch {
	case *seed != 0:
		runSeeds(t, *seed, 1)
	case *seeds != 0 || *first != 1:
		runSeeds(t, *first, cmp.Or(*seeds, lastSeed))
	default:
		need.Long(t, "uses much processor time")
		runSeeds(t, lastShortSeed+1, lastSeed-lastShortSeed)
	}
}

func runSeeds(t *testing.T, from, n uint64) { runPlans(t, from, n, planOf) }

// runPlans runs n seeds on all processors.
func runPlans(t *testing.T, from, n uint64, planOf func(seed uint64) plan) {
	began := time.Now()
	var (
		next    atomic.Uint64
		runners sync.WaitGroup
		mu      sync.Mutex
		counts  = map[string]int{}
	)
	for range runtime.GOMAXPROCS(0) {
		runners.Go(func() {
			for i := next.Add(1) - 1; i < n; i = next.Add(1) - 1 {
				t.Run(fmt.Sprint(from+i), func(t *testing.T) {
					w := newWorld(planOf(from + i))
					defer func() {
						mu.Lock()
						defer mu.Unlock()
						for what, count := range w.counts {
							counts[what] += count
						}
						if counts["seeds"]++; t.Failed() {
							counts["seeds that fail"]++
						}
					}()
					simulate(t, w)
				})
			}
		})
	}
	runners.Wait()
	var summary strings.Builder
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&summary, "\n%8d %s", counts[what], what)
	}
	t.Logf("from seed %d, in %s:%s", from, time.Since(began).Round(time.Second), &summary)
}

func simulate(t *testing.T, w *world) {
	dog := time.AfterFunc(*hangs, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d hangs\n%s", w.plan.Seed, w.story()))
	})
	defer dog.Stop()
	defer func() {
		if len(w.complaints) > 0 {
			test := "TestSeeds"
			if w.plan.Streams {
				test = "TestStreams"
			} else if w.plan.Uploads {
				test = "TestUploads"
			} else if w.plan.Profile != "" {
				test = "TestProfiles/" + w.plan.Profile
			}
			t.Errorf("%s\nrun it with: go test ./test/writeback -run %s -seed %d", w.complaints[0], test, w.plan.Seed)
		}
		if (t.Failed() || *seed != 0) && !*brief {
			t.Log(w.story())
		}
	}()
	synctest.Test(t, func(t *testing.T) { w.run(t, *logs) })
}
