package activity

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// What requests wait for, besides the origins of reads.
const (
	names  = "names"
	writes = "writes"
)

const (
	mostWaiters = 5
	// evictionMemory is how long a cache counts as overflowing: it evicts in batches, between its watermarks.
	evictionMemory = 30 * time.Second
)

// Summary is what a mount did in a period. Times of concurrent requests add up. In JSON they are nanoseconds.
type Summary struct {
	Period      time.Duration            `json:"period"`
	Ops         map[string]int64         `json:"operations"`
	Bytes       map[Origin]int64         `json:"readBytes"`
	InFlight    int                      `json:"inFlight"`
	Waited      map[string]time.Duration `json:"waited"` // by origin, and for names and writes
	Processes   []Waiter                 `json:"processes"`
	Directories []Waiter                 `json:"directories"`

	State
	DiskWait    time.Duration `json:"hostDiskWait"`
	Overflowing bool          `json:"overflowing"` // the cache has evicted lately
	Bottleneck  string        `json:"bottleneck"`
	Advice      string        `json:"advice"`
}

// State is what the mount's process knows besides events. Counts grow; a [Summary] has by how much.
type State struct {
	Passed       int64 `json:"passthroughOpens"` // a count
	Fetched      int64 `json:"fetchedBytes"`     // a count, of all workers
	Evicted      int64 `json:"evictedBlocks"`    // the same
	Fetches      int64 `json:"sourceRequestsInFlight"`
	Open         int64 `json:"openFiles"`
	Pending      int64 `json:"pendingChanges"`
	PendingBytes int64 `json:"pendingBytes"`
	Problem      Text  `json:"problem,omitempty"` // why the cluster's figures are missing
}

// Waiter is a process or a directory.
type Waiter struct {
	Name   Text          `json:"name"`
	Waited time.Duration `json:"waited"`
}

// tally sums up the events of a period, under the lock of their hub.
type tally struct {
	Summary
	since                  time.Time
	processes, directories map[Text]time.Duration
}

func newTally(since time.Time) tally {
	s := Summary{Ops: map[string]int64{}, Bytes: map[Origin]int64{}, Waited: map[string]time.Duration{}}
	return tally{s, since, map[Text]time.Duration{}, map[Text]time.Duration{}}
}

func (t *tally) add(e Event) {
	if t.Ops[e.Op]++; e.Origin != "" {
		t.Bytes[e.Origin] += e.Length
	}
	t.wait(e, e.Time.Add(e.Took))
}

// wait adds the part of a request's time that lies in the period.
func (t *tally) wait(e Event, until time.Time) {
	took, cause, dir := min(until.Sub(e.Time), until.Sub(t.since)), cmp.Or(string(e.Origin), names), Text(path.Dir(string(e.Path)))
	switch e.Op {
	case "write", "flush", "fsync":
		cause = writes
	case "opendir", "readdir":
		dir = e.Path
	}
	t.Waited[cause] += took
	t.processes[Text(fmt.Sprintf("%s[%d]", string(e.Process), e.PID))] += took
	t.directories[dir] += took
}

// cut ends the period of a tally, and begins the next.
func (h *Hub) cut(t *tally) Summary {
	h.mu.Lock()
	now := time.Now()
	for _, e := range h.running {
		t.wait(*e, now)
	}
	ended := *t
	ended.InFlight, *t = len(h.running), newTally(now)
	h.mu.Unlock()
	ended.Period, ended.Processes, ended.Directories = now.Sub(ended.since), longest(ended.processes), longest(ended.directories)
	return ended.Summary
}

func longest[K ~string](waits map[K]time.Duration) (list []Waiter) {
	keys := slices.SortedFunc(maps.Keys(waits), func(a, b K) int { return cmp.Or(cmp.Compare(waits[b], waits[a]), cmp.Compare(a, b)) })
	for _, key := range keys[:min(mostWaiters, len(keys))] {
		list = append(list, Waiter{Text(key), waits[key]})
	}
	return list
}

// judge names what programs wait for most, if that takes a fifth of the period, and what would help. passthrough says whether the
// kernel may be reading the cache's disk by itself: then only the host's wait for disks shows that.
func judge(s Summary, passthrough bool) (bottleneck, advice string) {
	waits := maps.Clone(s.Waited)
	if passthrough {
		waits[string(Cache)] = max(waits[string(Cache)], s.DiskWait)
	}
	if s.Fetches > 0 || s.Fetched > s.Bytes[Worker]/2 { // streams wait for the source in their turn
		waits[string(Source)], waits[string(Worker)] = waits[string(Source)]+waits[string(Worker)], 0
	}
	if s.Waited[string(Source)] > 0 { // and so do the lookups of files that are read for the first time
		waits[string(Source)], waits[names] = waits[string(Source)]+waits[names], 0
	}
	worst := longest(waits)
	if len(worst) == 0 || worst[0].Waited < s.Period/5 {
		return "none", "programs hardly wait for this mount; if they are slow, look at their own work"
	}
	switch Origin(worst[0].Name) {
	case Source:
		if s.Overflowing {
			return "cache size", "programs wait for the source while the cache evicts; if they read their data more than once, enlarge it (--size, --tier)"
		}
		return "source", "programs wait for data that is not cached yet; run goosefs fs load beforehand, or read with more threads"
	case Cache:
		return "disk", "programs wait for cached data; put the cache on a faster disk, or add a MEM tier"
	case Worker:
		return "workers", "programs wait for the network or the disks of workers; run a worker on this host"
	case writes:
		return writes, "programs wait while they write, close or sync files; check the cache's disk, and with write-through the source"
	}
	return names, "programs wait while they look up, list, open or change names; use fewer files, or a snapshot with an image"
}

// processes remembers the processes of threads, for a second: a program may exec another one.
type processes struct {
	mu    sync.Mutex
	since time.Time
	known map[uint32]process
}

type process struct {
	pid  uint32
	name Text
}

func (p *processes) of(thread uint32, now time.Time) (pid uint32, name Text) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.known == nil || now.Sub(p.since) > time.Second {
		p.since, p.known = now, make(map[uint32]process)
	}
	found, ok := p.known[thread]
	if !ok {
		found = processOf(thread)
		p.known[thread] = found
	}
	return found.pid, found.name
}

// processOf reads only files of /proc that take no lock which a thread may hold while it waits for the mount.
func processOf(thread uint32) process {
	p := process{thread, "?"}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if _, rest, ok := strings.Cut(string(status), "\nTgid:"); ok {
		fmt.Sscan(rest, &p.pid)
	}
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.pid)); err == nil {
		p.name = Text(strings.TrimSuffix(string(name), "\n"))
	}
	return p
}

// ioWait returns how long this host's processors have been idle while programs waited for disks; 0 if it does not tell.
func ioWait() time.Duration {
	const tick = 10 * time.Millisecond
	var skipped, ticks int64
	stat, _ := os.ReadFile("/proc/stat")
	fmt.Sscanf(string(stat), "cpu %d %d %d %d %d", &skipped, &skipped, &skipped, &skipped, &ticks)
	return time.Duration(ticks) * tick
}
