package coherence

import (
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/rolestest"
)

var (
	seeds = flag.Uint64("seeds", 20, "how many seeds to run")
	first = flag.Uint64("first", 1, "the first seed")
)

const (
	seedsPerCluster = 10
	hangs           = 5 * time.Minute // of real time, for one cluster
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

func TestSeeds(t *testing.T) {
	var mu sync.Mutex
	counts := map[string]int{}
	t.Cleanup(func() {
		var summary strings.Builder
		for _, what := range slices.Sorted(maps.Keys(counts)) {
			fmt.Fprintf(&summary, "\n%8d %s", counts[what], what)
		}
		t.Log(&summary)
		if !t.Failed() && counts["answers checked"] < counts["seeds"] {
			t.Error("the mounts have trusted too little for the run to show anything")
		}
	})
	for from, end := *first, *first+*seeds; from < end; from += seedsPerCluster {
		t.Run(fmt.Sprint(from), func(t *testing.T) {
			t.Parallel()
			watchdog := time.AfterFunc(hangs, func() {
				debug.SetTraceback("all")
				panic(fmt.Sprintf("a seed from %d on hangs", from))
			})
			defer watchdog.Stop()
			played := map[string]int{}
			synctest.Test(t, func(t *testing.T) { playSeeds(t, from, min(from+seedsPerCluster, end), played) })
			mu.Lock()
			defer mu.Unlock()
			for what, n := range played {
				counts[what] += n
			}
		})
	}
}

func playSeeds(t *testing.T, from, end uint64, counts map[string]int) {
	c := rolestest.Start(t, rolestest.Options{Simulated: true, Masters: 3, Workers: 1})
	admin := c.Client()
	for seed := from; seed < end && !t.Failed(); seed++ {
		w := &world{
			t: t, ctx: t.Context(), cluster: c, admin: admin, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), top: fmt.Sprint("/seed-", seed),
			files: map[int64]*model{}, faultyUntil: map[*mount]time.Time{}, counts: counts,
		}
		w.play()
		counts["seeds"]++
		if w.disturbed(nil, time.Now()) {
			time.Sleep(2 * recovery)
		}
	}
}
