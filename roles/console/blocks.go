package console

import (
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/roles/shell"
)

// file is goosefs fs explain as a picture: a lane for each worker that has blocks of the file, and one for the blocks that none has.
type file struct {
	shell.Explanation
	Count int // of blocks
	Lanes []lane

	Parked bool // its write, or a change that it waits for
}

type lane struct {
	Name  string
	Kind  string // cache, source or lost
	Bytes int64
	Runs  []run
}

// run is blocks in a row, drawn one unit wide each.
type run struct{ First, Last, Width int64 }

// mostRuled is the largest number of blocks that are drawn with lines between them.
const mostRuled = 128

// Rules are the edges between blocks, unless they would be too close.
func (f file) Rules() (edges []int) {
	for i := 1; i < f.Count && f.Count <= mostRuled; i++ {
		edges = append(edges, i)
	}
	return edges
}

func fileOf(info client.Info, workers int) *file {
	if info.Path = shellPattern(info.Path); info.Symlink != "" { // both are put into commands
		info.Symlink = shellPattern(info.Symlink)
	}
	f := &file{Explanation: shell.Explain(info, workers), Count: len(info.Blocks)}
	uncached := lane{Name: "Not cached", Kind: "source"}
	switch {
	case info.Persistence == "TO_BE_PERSISTED" && info.Length <= client.MaxContent:
		uncached.Name = "On no worker"
	case info.Persistence != "PERSISTED":
		uncached = lane{Name: "Lost", Kind: "lost"}
	}
	for _, b := range f.Blocks {
		r := run{b.First, b.Last, b.Last - b.First + 1}
		if len(b.Workers) == 0 {
			uncached.add(r, b.Bytes)
		}
		for _, name := range b.Workers {
			i := slices.IndexFunc(f.Lanes, func(l lane) bool { return l.Name == name })
			if i < 0 {
				i, f.Lanes = len(f.Lanes), append(f.Lanes, lane{Name: name, Kind: "cache"})
			}
			f.Lanes[i].add(r, b.Bytes)
		}
	}
	slices.SortFunc(f.Lanes, func(a, b lane) int { return strings.Compare(a.Name, b.Name) })
	if len(uncached.Runs) > 0 {
		f.Lanes = append(f.Lanes, uncached)
	}
	return f
}

// park takes back the advice to persist the file: that fails until somebody decides.
func (f *file) park() {
	f.Parked = true
	for i := len(f.Why) - 1; i >= 0; i-- {
		if strings.Contains(f.Why[i].Remedy, ": goosefs fs persist ") {
			f.Why = slices.Delete(f.Why, i, i+1)
		}
	}
}

func (l *lane) add(r run, bytes int64) { l.Runs, l.Bytes = append(l.Runs, r), l.Bytes+bytes }
