package prefetch

import (
	"path"
	"sync"
)

const (
	// PartLeast is the size up to which a file is as cheap to fetch whole as in part.
	PartLeast = 256 << 10

	wholePart  = 3    // who reads a third of a file counts as reading all of it
	habitSure  = 2    // files that it takes to change a habit
	habitsMost = 4096 // directories; then all are forgotten
)

// Habits learns for each tree whether its readers take whole files, or small parts such as footers. The zero value expects whole
// files everywhere. It is safe for concurrent use.
type Habits struct {
	mu     sync.Mutex
	scores map[string]int // by directory; below 0: parts
}

// Note takes the bytes that a reader took of a file in a directory.
func (h *Habits) Note(dir string, size, taken int64) {
	if size <= PartLeast || taken == 0 {
		return
	}
	step := 1
	if taken*wholePart < size {
		step = -1
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.scores == nil || len(h.scores) >= habitsMost {
		h.scores = make(map[string]int)
	}
	for below := ""; dir != below; below, dir = dir, path.Dir(dir) {
		h.scores[dir] = min(max(h.scores[dir]+step, -habitSure), habitSure-1)
	}
}

// TakesParts reports whether the next reader of a file is expected to take a small part of it. That is judged by the nearest
// directory in or below which files were read.
func (h *Habits) TakesParts(dir string, size int64) bool {
	if size <= PartLeast {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for below := ""; dir != below; below, dir = dir, path.Dir(dir) {
		if score, known := h.scores[dir]; known {
			return score < 0
		}
	}
	return false
}
