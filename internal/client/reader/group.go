package reader

import (
	"sync"
	"time"

	"goosefs/internal/wire"

	"google.golang.org/grpc/mem"
)

// idleAfter is how long a reader keeps its buffer without reading, if others need the memory.
const idleAfter = 30 * time.Second

// Group is what the readers of one process share: the memory for buffers, and what earlier files have taught.
//
// Pages never take more than Memory. Nobody waits for it: a read that gets no page is streamed into its caller's memory.
type Group struct {
	Buffer  int64 // bytes of one reader; 0 or less: no readahead
	Memory  int64 // bytes of all; 0: no limit
	NoWhole bool  // only what lies ahead of a run is speculated
	Pool    mem.BufferPool

	habits habits

	mu      sync.Mutex
	readers map[*Reader]holding // those with pages
	held    int64
	swept   time.Time
}

type holding struct {
	bytes   int64
	changed time.Time
}

// TakesParts reports whether readers are expected to take only a small part of a file in a directory.
func (g *Group) TakesParts(dir string, length int64) bool { return g.habits.of(dir, length).parts }

// cost returns the memory that a page takes.
func (pg *page) cost() int64 { return int64(wire.BufferCapacity(int(pg.end - pg.off))) }

// charge changes what a reader holds, and reports whether that fits.
func (g *Group) charge(r *Reader, change int64) bool {
	if g.Memory == 0 {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.held+change > g.Memory {
		return false
	}
	if g.readers == nil {
		g.readers = make(map[*Reader]holding)
	}
	g.held += change
	if g.readers[r] = (holding{g.readers[r].bytes + change, time.Now()}); g.readers[r].bytes == 0 {
		delete(g.readers, r)
	}
	return true
}

// share returns how many bytes a reader may buffer beyond its read. If that is less than a full buffer, idle readers lose theirs.
func (g *Group) share(r *Reader) int64 {
	if g.Memory == 0 {
		return max(g.Buffer, smallFile)
	}
	var idle []*Reader
	g.mu.Lock()
	share := min(g.Memory/int64(len(g.readers)+1), g.Memory-g.held+g.readers[r].bytes)
	if share < g.Buffer && time.Since(g.swept) >= time.Second {
		g.swept = time.Now()
		for other, h := range g.readers {
			if other != r && g.swept.Sub(h.changed) >= idleAfter {
				idle = append(idle, other)
			}
		}
	}
	g.mu.Unlock()
	for _, other := range idle {
		other.Drop()
	}
	return share
}
