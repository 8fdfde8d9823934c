package worker

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire/clusterpb"
)

const (
	hotHalfLife = time.Minute // what was read that long ago counts half
	hotKept     = 1000        // files
	hotTold     = 20          // files
)

// hotFiles counts the bytes that streams read of each file lately. The zero value is ready.
type hotFiles struct {
	mu struct {
		sync.Mutex
		bytes  map[int64]int64 // by file id
		halved time.Time
	}
}

func (h *hotFiles) add(file, bytes int64, now time.Time) {
	if bytes <= 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ageLocked(now)
	h.mu.bytes[file] += bytes
	if len(h.mu.bytes) > hotKept {
		for _, cold := range h.rankedLocked()[hotKept/2:] {
			delete(h.mu.bytes, cold)
		}
	}
}

// ageLocked halves what is known for each half-life that has passed.
func (h *hotFiles) ageLocked(now time.Time) {
	if h.mu.bytes == nil {
		h.mu.bytes, h.mu.halved = make(map[int64]int64), now
	}
	times := int64(now.Sub(h.mu.halved) / hotHalfLife)
	if times <= 0 {
		return
	}
	h.mu.halved = h.mu.halved.Add(time.Duration(times) * hotHalfLife)
	for file := range h.mu.bytes {
		h.mu.bytes[file] >>= min(times, 63)
	}
	maps.DeleteFunc(h.mu.bytes, func(_, bytes int64) bool { return bytes == 0 })
}

// rankedLocked are all files, the hottest first.
func (h *hotFiles) rankedLocked() []int64 {
	return slices.SortedFunc(maps.Keys(h.mu.bytes), func(a, b int64) int {
		return cmp.Or(cmp.Compare(h.mu.bytes[b], h.mu.bytes[a]), cmp.Compare(a, b))
	})
}

// hottest are the files of which most was read.
func (h *hotFiles) hottest(now time.Time) (list []*clusterpb.HotFile) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ageLocked(now)
	ranked := h.rankedLocked()
	for _, file := range ranked[:min(hotTold, len(ranked))] {
		list = append(list, &clusterpb.HotFile{FileId: file, Bytes: h.mu.bytes[file]})
	}
	return list
}
