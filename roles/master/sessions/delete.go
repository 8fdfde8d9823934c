package sessions

import (
	"context"
	"maps"
	"slices"

	"goosefs/metastore"
)

// deletes are the files and directories that are about to lose their names. Every notice lists them, and a mount opens nothing at or
// below them meanwhile. Mounts report open files lazily, so the leader first polls those that may have opened one. A file that is open is
// retained.
type deletes struct {
	deleting map[int64]int    // how often, by number
	blocked  map[*stream]bool // their last notice listed some
}

// Use says whether a file is open.
type Use uint8

// The uses.
const (
	Unused  Use = iota
	Unknown     // a mount of the previous leader has not reconnected yet
	Open
)

// UseOf is what the mounts have reported of a file.
func (t *Table) UseOf(number int64) Use {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case len(t.open[number]) > 0:
		return Open
	case len(t.absent) > 0:
		return Unknown
	}
	return Unused
}

// OpenFiles returns the numbers of all files that are known to be open.
func (t *Table) OpenFiles() []int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.open))
}

// Poll returns when the mounts that may have one of the files open have reported their open files. It leaves out the mount of one
// client; empty is none.
func (t *Table) Poll(ctx context.Context, except string, files ...metastore.File) {
	var paths []string
	var numbers []int64
	for _, f := range files {
		if f.Linked { // it may have been opened by any of its names
			f.Path = "/"
		}
		paths, numbers = append(paths, f.Path), append(numbers, f.FileNumber())
	}
	t.mu.Lock()
	concerned := t.concernedLocked(paths, numbers)
	delete(concerned, t.onlySessionLocked(except))
	pending := notifyLocked(concerned, nil, nil)
	t.mu.Unlock()
	t.Await(ctx, "", pending)
}

// BeginDelete keeps mounts from opening a file, or any below a directory, until end is called. It returns when [Table.UseOf] is exact for
// the file. except is a client whose mount sees to that by itself; empty is none.
func (t *Table) BeginDelete(ctx context.Context, except string, f metastore.File) (end func()) {
	number := f.FileNumber()
	t.mu.Lock()
	t.deleting[number]++
	t.mu.Unlock()
	t.Poll(ctx, except, f)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.deleting[number]--
		if t.deleting[number] == 0 {
			delete(t.deleting, number)
		}
		for c := range t.blocked {
			c.noticeLocked()
		}
	}
}
