package roles

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// A master's garbage collector runs when there is garbageRoom and a third of the live heap in garbage, and another half of it up to
	// garbageSpare. A collection marks all that lives, so its cost for each call would otherwise grow with the number of cached files.
	garbageRoom  = 48 << 20
	garbageSpare = 192 << 20

	// A mount's runs when the live heap and garbage take a fifth of the mount's memory. At least a quarter of the live heap may be garbage.
	mountHeapShare = 5
	mountGarbage   = 24 << 20 // at most

	gcPercentMost = 400
)

// gcPercent is GOGC for a heap with this many live bytes. With Go's default, 100, a small heap is collected many times a
// second, and a large one doubles.
func gcPercent(live uint64) int {
	room := garbageRoom + live/3 + min(live/2, garbageSpare)
	return int(min(gcPercentMost, 100*room/max(live, 1)))
}

// mountGCPercent is GOGC for a mount that may use this much memory.
func mountGCPercent(memory int64) func(live uint64) int {
	return func(live uint64) int {
		used := int64(live)
		room := max(min(memory/mountHeapShare-used, mountGarbage), used/4)
		return int(min(gcPercentMost, 100*room/max(used, 1)))
	}
}

// paceGC adjusts GOGC to the live heap after each collection until ctx ends, unless the environment sets GOGC. A heap that
// grows fast would fill the memory if it were looked at from time to time: what is right for 8 MB is not for 80.
func paceGC(ctx context.Context, percentOf func(live uint64) int) {
	if os.Getenv("GOGC") != "" {
		return
	}
	live, last := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}, 0
	var collected func(struct{})
	collected = func(struct{}) {
		if metrics.Read(live); ctx.Err() != nil || live[0].Value.Kind() != metrics.KindUint64 {
			return // or a runtime that does not say
		}
		if percent := percentOf(live[0].Value.Uint64()); percent != last {
			debug.SetGCPercent(percent)
			last = percent
		}
		runtime.AddCleanup(&garbage{}, collected, struct{}{}) // at the end of the next collection
	}
	collected(struct{}{})
}

// garbage is no part of another object, because it has a pointer.
type garbage struct{ _ *garbage }
