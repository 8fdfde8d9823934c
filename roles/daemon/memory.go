package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"

	"golang.org/x/sys/unix"
)

// MemoryProperty is the memory limit of a process and its children.
const MemoryProperty = "goosefs.memory.limit"

// memoryLimit returns the limit of this process and its children. It is usable with an error, too.
func memoryLimit(c *conf.Conf) (int64, error) {
	if limit := c.Bytes(MemoryProperty); limit > 0 {
		return limit, nil
	}
	return memory.Limit()
}

// limitHeap sets Go's soft limit for a process that has the memory limit to itself. [DivideMemory] lowers it for the others.
func limitHeap(c *conf.Conf, log *slog.Logger) {
	limit, err := memoryLimit(c)
	if err != nil {
		log.Warn("cannot read the memory limit of the control group", "err", err, "remedy", "set "+MemoryProperty)
	}
	memory.SetHeap(memory.Share(limit).Heap())
}

// WholeMemory returns the share of a role that has the limit to itself.
func WholeMemory(c *conf.Conf) memory.Share {
	limit, _ := memoryLimit(c) // limitHeap logs the error
	return memory.Share(limit).WithinGoLimit(1)
}

// DivideMemory divides the limit among a group with workers, and sets Go's soft limit. All but its mounts run in this process.
func DivideMemory(c *conf.Conf, g memory.Group, log *slog.Logger) memory.Shares {
	limit, _ := memoryLimit(c) // limitHeap logs the error
	s := memory.Divide(limit, g)
	if s.Overcommitted {
		log.Warn("the cache folders in memory do not fit into the memory limit: the kernel may kill this process when they fill",
			"quotas", conf.FormatSize(g.Tiers), "limit", conf.FormatSize(limit), "remedy", "lower the quotas or raise the limit")
	}
	memory.SetHeap((s.Master + s.Worker*memory.Share(g.Workers) + s.Proxy).Heap())
	s.Worker = s.Worker.WithinGoLimit(g.Workers)
	return s
}

// TiersInMemory sums the quotas of a worker's folders on memory file systems. Unless anyMedium is set it looks only at MEM folders,
// because a disk may hang.
func TiersInMemory(c *conf.Conf, anyMedium bool) (bytes int64) {
	tiers, _ := c.Tiers() // conf has checked them
	for _, t := range tiers {
		for _, d := range t.Dirs {
			if (anyMedium || d.Medium == "MEM") && memory.Backs(d.Path) {
				bytes += d.Quota
			}
		}
	}
	return bytes
}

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

// GCPercent is GOGC for a heap with this many live bytes. With Go's default, 100, a small heap is collected many times a
// second, and a large one doubles.
func GCPercent(live uint64) int {
	room := garbageRoom + live/3 + min(live/2, garbageSpare)
	return int(min(gcPercentMost, 100*room/max(live, 1)))
}

// MountGCPercent is GOGC for a mount that may use this much memory.
func MountGCPercent(memory int64) func(live uint64) int {
	return func(live uint64) int {
		used := int64(live)
		room := max(min(memory/mountHeapShare-used, mountGarbage), used/4)
		return int(min(gcPercentMost, 100*room/max(used, 1)))
	}
}

// PaceGC adjusts GOGC to the live heap after each collection until ctx ends, unless the environment sets GOGC. A heap that
// grows fast would fill the memory if it were looked at from time to time: what is right for 8 MB is not for 80.
func PaceGC(ctx context.Context, percentOf func(live uint64) int) {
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

// trimAfter is when a process has done what it does only at its start.
const trimAfter = 10 * time.Second

// TrimMemorySoon gives back what only the start needed, unless stop is called before: garbage, and pages of the program. All libraries
// initialize themselves in every role, which maps most of the program, and a role runs a small part of it.
func TrimMemorySoon() (stop func() bool) {
	return time.AfterFunc(trimAfter, func() {
		debug.FreeOSMemory()
		unmapProgram()
	}).Stop
}

// unmapProgram takes the pages of the program out of this process. They stay in the kernel's cache, from where those that are needed
// come back.
func unmapProgram() {
	smaps, _ := os.ReadFile("/proc/self/smaps") // without it they stay
	for _, m := range unchangedMappings(string(smaps)) {
		unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, unix.MADV_DONTNEED)
	}
}

// mapping is a range of addresses.
type mapping struct{ from, to uintptr }

// unchangedMappings finds the private, read-only mappings of files that have no page of their own. A loader or a debugger may have
// written to others, and that would be lost.
func unchangedMappings(smaps string) (found []mapping) {
	var m mapping
	readOnly := false
	for line := range strings.Lines(smaps) {
		switch f := strings.Fields(line); {
		case len(f) >= 5 && !strings.HasSuffix(f[0], ":"):
			_, err := fmt.Sscanf(f[0], "%x-%x", &m.from, &m.to)
			readOnly = err == nil && (f[1] == "r--p" || f[1] == "r-xp") && f[4] != "0"
		case len(f) == 3 && f[0] == "Anonymous:":
			readOnly = readOnly && f[1] == "0"
		case len(f) == 3 && f[0] == "Swap:" && f[1] == "0" && readOnly:
			found = append(found, m)
		}
	}
	return found
}
