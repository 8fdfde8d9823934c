package prefetch

import (
	"bytes"
	"cmp"
	"path"
	"slices"
	"time"
)

// What is known of a listed file. A subdirectory is wanted until nothing is left to fetch below it, and then fetched.
const (
	wanted byte = iota
	cached      // when it was listed
	fetched
	read
)

// What a directory and a name take of memory, in entries.
const (
	dirEntries  = 16
	nameEntries = 2
)

// dir is a directory in or below which files were read or fetched.
type dir struct {
	parent  *dir // nil: the root
	name    string
	below   map[string]*dir
	reads   int       // that earned something, in it and below
	touched time.Time // never later than that of its parent
	last    *dir      // the subdirectory of the last such read; nil: it was of a file here
	turns   int       // how often last has changed
	guessed int64     // room of the files that were fetched before any of it was read
	gone    bool      // it was forgotten

	unlisted map[int64]bool // files that were read and are in no listing

	listing bool    // a listing is under way
	parked  []grant // that wait for it
	refused int     // entries that were allowed to a listing that did not come whole

	listed    bool
	files     []entry  // by name
	states    []byte   // of files
	byID      []int32  // places in files
	dirs      []string // by name
	dirStates []byte

	size    size // of the tree, as estimated when reads was sizedAt
	sizedAt int
}

type size struct{ files, room int64 }

// estimate returns the size of a tree, if its subdirectories are like those that are listed.
func (d *dir) estimate() size {
	if d.sizedAt > 0 && d.reads <= d.sizedAt+d.sizedAt/8 || !d.listed {
		return d.size
	}
	var own, below size
	var known int64
	for _, f := range d.files {
		own = size{own.files + 1, own.room + f.room()}
	}
	for _, child := range d.below {
		if s := child.estimate(); s.files > 0 {
			below, known = size{below.files + s.files, below.room + s.room}, known+1
		}
	}
	n, known := int64(len(d.dirs)), max(known, 1)
	d.size, d.sizedAt = size{own.files + below.files*n/known, own.room + below.room/known*n}, d.reads
	return d.size
}

type entry struct {
	id, worker int64
	size       int32
}

// room is what a file takes in a cache: whole pages.
func (e entry) room() int64 { return (int64(e.size) + 4095) &^ 4095 }

func (d *dir) entries() int { return len(d.unlisted) + len(d.files) + nameEntries*len(d.dirs) }

func (d *dir) path() string {
	if d.parent == nil {
		return ""
	}
	return path.Join(d.parent.path(), d.name)
}

// fill takes a listing, and returns the room of the files that are not read yet.
func (d *dir) fill(files []File, dirs []string) (unread int64) {
	d.listed, d.dirs, d.dirStates = true, dirs, make([]byte, len(dirs))
	d.files, d.states, d.byID = make([]entry, len(files)), make([]byte, len(files)), make([]int32, len(files))
	for i, f := range files {
		d.files[i], d.byID[i] = entry{f.ID, f.Worker, int32(f.Size)}, int32(i)
		if d.unlisted[f.ID] {
			d.states[i] = read
			continue
		}
		if unread += d.files[i].room(); f.Cached {
			d.states[i] = cached
		}
	}
	d.unlisted = nil
	slices.SortFunc(d.byID, func(a, b int32) int { return cmp.Compare(d.files[a].id, d.files[b].id) })
	return unread
}

// place is where a file is in the listing, or -1.
func (d *dir) place(id int64) int {
	i, found := slices.BinarySearchFunc(d.byID, id, func(at int32, id int64) int { return cmp.Compare(d.files[at].id, id) })
	if !found {
		return -1
	}
	return int(d.byID[i])
}

// nextWanted is the first place from a place on that is wanted, or -1. With around, the search goes on at the beginning.
func nextWanted(states []byte, from int, around bool) int {
	if i := bytes.IndexByte(states[from:], wanted); i >= 0 {
		return from + i
	}
	if !around {
		return -1
	}
	return bytes.IndexByte(states[:from], wanted)
}

const (
	orderReaders = 16 // reads that are remembered: several programs may each read in order
	orderSlack   = 8  // places between two reads that are still neighbours: threads overtake each other
	orderSure    = 8  // the score from which reads are in order
)

// order tells reads in the order of the listings from others. The zero value has seen nothing.
type order struct {
	recent [orderReaders]struct {
		dir *dir
		at  int
	}
	turn  int
	score int // rises while more than two reads in three follow one of the recent ones
}

// note takes the read of a place in a listing.
func (o *order) note(d *dir, at int) {
	near := false
	for _, r := range o.recent {
		near = near || r.dir == d && r.at < at && at-r.at <= orderSlack
	}
	o.recent[o.turn].dir, o.recent[o.turn].at = d, at
	o.turn = (o.turn + 1) % orderReaders
	if near {
		o.score = min(o.score+1, 2*orderSure)
	} else {
		o.score = max(o.score-2, 0)
	}
}

// sure reports whether the recent reads were in order.
func (o *order) sure() bool { return o.score >= orderSure }

const (
	walkAfter = 3  // subdirectories that are listed in a row before others are listed ahead
	walkMost  = 16 // that are listed ahead
)

// Walk decides which subdirectories of one directory are listed before a program asks for them. A program that walks a tree
// lists one after the other, and waits for the source each time. The zero value has seen nothing.
type Walk struct {
	next  int // the place that goes on with the run
	run   int // listings in a row
	front int // the places before it are listed
}

// Listed notes that a program lists the subdirectory at a place among count. Those at first ≤ i < end are to be listed now. They
// are at most twice as many as the program has listed.
func (w *Walk) Listed(at, count int) (first, end int) {
	switch at {
	case w.next - 1: // the same again
		return 0, 0
	case w.next:
		w.run++
	default:
		w.run, w.front = 1, 0
	}
	w.next = at + 1
	first, end = max(w.front, w.next), min(count, w.next+min(walkMost, w.run+walkAfter))
	if w.run < walkAfter || first >= end {
		return 0, 0
	}
	w.front = end
	return first, end
}
