package queue

import (
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/test/mem"
	"goosefs/test/rolestest"
	"goosefs/ufs"
)

var (
	seeds = flag.Uint64("seeds", enoughSeeds, "how many seeds to run")
	first = flag.Uint64("first", 1, "the first seed")
)

const (
	enoughSeeds     = 20 // for all that a run must have had
	seedsPerCluster = 10
	hangs           = 5 * time.Minute // of real time, for one cluster
)

// What a run must have had.
const (
	grants               = "grants"
	recalls              = "recalls"
	revoked              = "revocations"
	elections            = "elections under a grant"
	appliedLate          = "changes applied late"
	recovered            = "changes that a killed mount has left"
	parkedChanges        = "changes parked"
	sourceChanges        = "changes of the source under a grant"
	queuedFilesWithBytes = "files queued with their bytes"
	holderWins           = "races that the holder has won"
	holderLosses         = "races that the holder has lost"
	readsChecked         = "reads checked"
	filesChecked         = "files checked"
)

func queuedBy(p queue.Policy) string { return "changes queued: " + policyName(p) }

func required() []string {
	all := []string{
		grants, recalls, revoked, elections, appliedLate, parkedChanges, sourceChanges, queuedFilesWithBytes, holderWins, holderLosses, readsChecked,
		filesChecked, "outages: " + string(deafness),
	}
	for _, p := range policies() {
		all = append(all, queuedBy(p))
	}
	for _, kind := range []string{forCreate, forMkdir, fromOne, toOne} {
		all = append(all, "races under a grant: "+kind)
	}
	return all
}

// counts say what has happened in a run.
type counts struct {
	mu sync.Mutex
	of map[string]int
}

func (c *counts) count(what string) { c.add(what, 1) }

func (c *counts) add(what string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.of[what] += n
}

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	debug.SetGCPercent(400)
	slog.SetDefault(slog.New(slog.DiscardHandler))
	if dir, err := os.MkdirTemp("/dev/shm", "goosefs-queue-"); err == nil { // syncs cost nothing there
		defer os.RemoveAll(dir)
		os.Setenv("GOTMPDIR", dir)
	}
	m.Run()
}

func TestSeeds(t *testing.T) {
	played := &counts{of: map[string]int{}}
	t.Cleanup(func() {
		var summary strings.Builder
		for _, what := range slices.Sorted(maps.Keys(played.of)) {
			fmt.Fprintf(&summary, "\n%8d %s", played.of[what], what)
		}
		t.Log(&summary)
		if t.Failed() || played.of["seeds"] < enoughSeeds {
			return
		}
		for _, what := range required() {
			if played.of[what] == 0 {
				t.Errorf("the run shows too little: it has had no %s", what)
			}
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
			synctest.Test(t, func(t *testing.T) { playSeeds(t, from, min(from+seedsPerCluster, end), played) })
		})
	}
}

func startStage(t *testing.T, played *counts) stage {
	s := stage{
		t: t, ctx: client.WithDefaultWriteType(t.Context(), client.AsyncThrough), bucket: mem.New(), counts: played,
		revocations: &revocations{counts: played, bySession: map[uint64]int{}},
	}
	s.cluster = rolestest.Start(t, rolestest.Options{
		Simulated: true, Masters: 3, Workers: 1, Root: "mem://bucket/", Log: slog.New(s.revocations),
		OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) { return mem.Bucket{UFS: s.bucket}, "mem", nil },
	})
	s.observer = s.cluster.ClientOn(0, func(c *client.Config) { c.RetryFor = 2 * time.Minute })
	return s
}

func playSeeds(t *testing.T, from, end uint64, played *counts) {
	s := startStage(t, played)
	for seed := from; seed < end && !t.Failed(); seed++ {
		s.newWorld(seed).play()
		played.count("seeds")
	}
}
