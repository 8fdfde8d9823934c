package reader

import (
	"path"
	"sync"
)

const (
	habitPart = 3    // who reads a third of a file counts as reading all of it
	habitSure = 2    // files that it takes to change a habit
	maxHabits = 4096 // directories; then all are forgotten
)

// habit is how the earlier files of a tree were read.
type habit struct {
	parts    bool  // readers take small parts, such as footers, so speculation from the start of a file was wasted
	streamed int64 // the length of the last file in this very directory, if it was read from start to end
	score    int   // below 0: parts
	earned   int   // opens that may start readahead: one for each file of the latest series that was streamed
}

// habits are those of all trees. The zero value expects whole files everywhere. Files up to the size of a header do not count: they are
// as cheap to fetch whole as in part.
type habits struct {
	mu    sync.Mutex
	byDir map[string]habit
}

// note takes how many bytes a reader took of a file, and how many in one run from its start.
func (h *habits) note(dir string, length, taken, fromStart int64) {
	if length <= header || taken == 0 {
		return
	}
	step, streamed := 1, int64(0)
	if taken*habitPart < length {
		step = -1
	}
	if fromStart >= length-length/4 {
		streamed = length
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byDir == nil || len(h.byDir) >= maxHabits {
		h.byDir = make(map[string]habit)
	}
	for below := ""; dir != below; below, dir, streamed = dir, path.Dir(dir), 0 {
		score := min(max(h.byDir[dir].score+step, -habitSure), habitSure-1)
		next := habit{parts: score < 0, streamed: streamed, score: score}
		if streamed > 0 {
			next.earned = h.byDir[dir].earned + 1
		}
		h.byDir[dir] = next
	}
}

// spend returns how many bytes of a file may be fetched while it is being opened, which saves the next shard a round trip.
func (h *habits) spend(dir string) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	found := h.byDir[dir]
	if found.earned == 0 {
		return 0
	}
	found.earned--
	h.byDir[dir] = found
	return found.streamed
}

// of returns the habit of the nearest directory in or below which files were read.
func (h *habits) of(dir string, length int64) habit {
	if length <= header {
		return habit{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for below := ""; dir != below; below, dir = dir, path.Dir(dir) {
		if found, known := h.byDir[dir]; known && below == "" {
			return found
		} else if known {
			return habit{parts: found.parts}
		}
	}
	return habit{}
}
