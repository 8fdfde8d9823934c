package meter

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
)

const (
	// mostKept is how many directories a [Hotspots] holds.
	mostKept = 1024
	// leastShare is the part of all requests that makes a directory worth naming: one in so many.
	leastShare = 20
)

// BusyDirectory is the requests about a directory and what is below it, except for other directories of the same list.
type BusyDirectory struct {
	Path     string // below the source's top, which is ""
	Requests int64
	Listings int64 // among those
}

// Hotspots finds the directories that cause most requests to a source, in bounded memory. The zero value is ready, and it is safe for
// concurrent use.
//
// A directory counts with all below it, since a walk of a tree costs only a request or two in each of its directories. No request is lost
// or counted twice: a directory that is not kept gives its counts to its parent.
type Hotspots struct {
	mu   sync.Mutex
	dirs map[string]BusyDirectory
}

// Add counts some requests.
func (c *Hotspots) Add(d BusyDirectory) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dirs == nil {
		c.dirs = map[string]BusyDirectory{}
	}
	if add(c.dirs, d); len(c.dirs) > mostKept {
		c.dirs = fold(c.dirs, mostKept/4)
	}
}

// Clear begins anew.
func (c *Hotspots) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dirs = nil
}

// Busiest returns the deepest directories that each have a considerable share, the busiest first. The top has the rest.
func (c *Hotspots) Busiest() []BusyDirectory {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(fold(c.dirs, leastShare)), func(a, b BusyDirectory) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), strings.Compare(a.Path, b.Path))
	})
}

func add(dirs map[string]BusyDirectory, d BusyDirectory) {
	sum, known := dirs[d.Path]
	if !known {
		sum.Path = strings.Clone(d.Path) // it may be part of a long URL
	}
	sum.Requests, sum.Listings = sum.Requests+d.Requests, sum.Listings+d.Listings
	dirs[sum.Path] = sum
}

// fold keeps the directories that have more than one in n of the requests, and at least two, and the top. From the deepest upward, each other
// one gives its counts to its parent.
func fold(dirs map[string]BusyDirectory, n int64) map[string]BusyDirectory {
	var total int64
	levels := []map[string]BusyDirectory{{}}
	for _, d := range dirs {
		depth := depthOf(d.Path)
		for len(levels) <= depth {
			levels = append(levels, map[string]BusyDirectory{})
		}
		levels[depth][d.Path], total = d, total+d.Requests
	}
	kept := map[string]BusyDirectory{}
	for depth, level := range slices.Backward(levels) {
		for _, d := range level {
			if depth == 0 || d.Requests > max(1, total/n) {
				kept[d.Path] = d
				continue
			}
			d.Path = d.Path[:max(0, strings.LastIndexByte(d.Path, '/'))]
			add(levels[depthOf(d.Path)], d)
		}
	}
	return kept
}

func depthOf(path string) int {
	if path == "" {
		return 0
	}
	return 1 + strings.Count(path, "/")
}
