package sessions

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/workers"
)

// Keeper keeps the bytes of retained files until no mount has them open. Those that only a store has go into the cache, and the
// store's object stays until they are there.
type Keeper struct {
	Table   *Table
	Store   *metastore.Store
	Workers *workers.Registry
	Stripe  int64             // bytes of a file that one worker owns in a row
	Repin   func(path string) // tells the workers again what is pinned there
	Release func(ctx context.Context, numbers []int64) error
	Log     *slog.Logger

	ordered map[int64]time.Time // when Retain was last called, by part; Run's own

	mu     sync.Mutex
	wanted map[int64]*request // by number: files that records wait for
}

// request is a file that a record of the write-back log waits for.
type request struct {
	metastore.Retained
	asked  time.Time
	unused bool
}

const (
	lookEvery    = time.Second      // at retained files, if nothing else wakes the keeper
	orderEvery   = 10 * time.Second // a worker may have restarted, or have room by now
	requestedFor = 5 * time.Second  // after the last question
)

// Wake says that a file has been retained.
func (k *Keeper) Wake() { offer(k.Table.closed) }

// Secure reports whether a record may run: it takes nothing from its store that an open file still needs. An error says why that will
// not be so before the file is closed.
func (k *Keeper) Secure(r *metastore.Record) (bool, error) {
	for _, f := range k.Store.Endangered(r) {
		if k.want(f) {
			continue
		}
		for _, part := range f.Stored {
			if done, failure := k.Workers.Retained(part); failure != "" {
				return false, fmt.Errorf("a program has the file open, and the cache cannot keep its %d bytes meanwhile (%s): %w", part.Length, failure, syscall.EBUSY)
			} else if !done {
				return false, nil
			}
		}
	}
	return true, nil
}

// want has a file looked after even if it still has a name, and reports whether nobody has it open.
func (k *Keeper) want(f metastore.Retained) (unused bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	w := k.wanted[f.Number]
	if w == nil {
		if k.wanted == nil {
			k.wanted = map[int64]*request{}
		}
		w = &request{}
		k.wanted[f.Number] = w
		k.Wake()
	}
	w.Retained, w.asked = f, time.Now()
	return w.unused
}

// Run works until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	k.ordered = map[int64]time.Time{}
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		k.look(ctx)
		select {
		case <-tick.C:
		case <-k.Table.closed:
		case <-ctx.Done():
			return
		}
	}
}

// look releases what has been closed, and has the rest cached.
func (k *Keeper) look(ctx context.Context) {
	retained, requested := k.Store.Retained(), k.requests()
	all := append(retained, requested...)
	k.poll(ctx, all)
	var closed []int64
	var open []metastore.Part
	needed := map[int64]bool{}
	for i, f := range all {
		use := k.Table.UseOf(f.Number)
		k.noteUse(f.Number, use)
		if use == Unused && i < len(retained) {
			closed = append(closed, f.Number)
		}
		for _, part := range f.Stored {
			needed[part.ID] = use != Unused
			if use == Open {
				open = append(open, part)
			}
		}
	}
	if len(closed) > 0 && ctx.Err() == nil {
		if err := k.Release(ctx, closed); err != nil && ctx.Err() == nil {
			k.Log.Warn("cannot free removed files that have been closed", "files", len(closed), "err", err)
		}
	}
	k.order(open, needed)
}

// poll asks the mounts whether they have the files open.
func (k *Keeper) poll(ctx context.Context, retained []metastore.Retained) {
	var files []metastore.File
	for _, r := range retained {
		if f, err := k.Store.File(r.Number); err == nil { // or it has been released
			files = append(files, f)
		}
	}
	if len(files) > 0 {
		k.Table.Poll(ctx, "", files...)
	}
}

// order has the workers let go of the parts that are not needed, and only then retain those of open files: they may need that room.
func (k *Keeper) order(open []metastore.Part, needed map[int64]bool) {
	freed := false
	for id := range k.ordered {
		if !needed[id] {
			delete(k.ordered, id)
			k.Workers.Unretain(id)
			if _, at, err := k.Store.Get(id); err == nil { // its removal was refused, and a user may have pinned it
				k.Repin(at)
			}
			freed = true
		}
	}
	for _, part := range open {
		due := time.Since(k.ordered[part.ID]) > orderEvery
		if freed && !due {
			_, failure := k.Workers.Retained(part)
			due = failure != ""
		}
		if due {
			k.ordered[part.ID] = time.Now()
			k.Workers.Retain(part, k.Stripe)
		}
	}
}

func (k *Keeper) requests() (files []metastore.Retained) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.wanted, func(_ int64, w *request) bool { return time.Since(w.asked) > requestedFor })
	for _, w := range k.wanted {
		files = append(files, w.Retained)
	}
	return files
}

func (k *Keeper) noteUse(number int64, use Use) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if w := k.wanted[number]; w != nil {
		w.unused = use == Unused
	}
}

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
