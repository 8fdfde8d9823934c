package queue

import (
	"context"
	"maps"
	"path"
	"strings"
	"sync"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/ufs"
)

// Holder checks and applies a mount's changes in the directories that it holds, as the masters would, and adds them to its queue.
//
// It takes a change only if it is sure that the masters will, and what they will make of it. For any other it returns [ErrNotQueued],
// and the mount asks them. So every error that a program gets is theirs.
//
// The caller keeps changes of one name apart, as the kernel does, apart from closes. It registers those that it asks the masters for by
// [names.Table.Change]. All exported fields must be set before the first change.
type Holder struct {
	Table   *names.Table
	Queue   *Queue
	Reserve func(context.Context) (client.Info, error)
	// Tick begins a new moment. Believes reports whether the mount's lease stands behind a listing. Neither waits.
	Tick     func() names.Moment
	Believes func(names.Date) bool

	mu     sync.Mutex // nothing waits with it held
	earner earner
	spare  []client.Info // reserved ids that were not used
}

// HeldName is a name in a directory.
type HeldName struct {
	In   names.Dir
	Dir  client.Info // of that directory. Its owner is empty unless it is up to date
	Name string
}

// Path returns the path of the name.
func (n HeldName) Path() string { return names.Child(n.In.Path, n.Name) }

// longPath is the length from which only the masters know whether a source takes a path.
const longPath = 400

// acceptable reports whether the masters take a new path, whatever its source. Azure takes no backslash, and no dot at the end.
func acceptable(at string) bool {
	_, err := ufs.CleanName(at)
	return err == nil && len(at) < longPath && !ufs.IsStaged(path.Base(at)) && !strings.Contains(at, `\`) && !strings.HasSuffix(at, ".")
}

// MadeDirectory is called when the masters have made a directory for the mount.
func (h *Holder) MadeDirectory(at string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.earner.noteMade(at, time.Now())
}

// known reports whether the table can answer for the directory of a name.
func (h *Holder) known(n HeldName) bool {
	date, exclusive := h.Table.Exclusive(n.In)
	return exclusive && h.Believes(date) && n.Dir.ID != 0 && acceptable(n.Path())
}

// hold reports whether the mount holds a tree around some names, and asks for one if they earn it.
func (h *Holder) hold(ctx context.Context, all ...HeldName) (within string, holds bool) {
	within = all[0].In.Path
	for _, n := range all {
		if !h.known(n) {
			return "", false
		}
		within = commonAncestor(within, n.In.Path)
	}
	if holds, _ := h.Queue.Holds(within); holds {
		return within, true
	}
	h.mu.Lock()
	tree := h.earner.noteChange(within, time.Now())
	h.mu.Unlock()
	if tree == "" {
		return "", false
	}
	granted := h.Queue.Acquire(ctx, tree)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.earner.noteAnswer(tree, granted, time.Now())
	return within, granted
}

// slot is a name while its change is planned.
type slot struct {
	HeldName
	*names.Question
	names.Record
}

func (s slot) free() bool { return s.State == names.Absent || s.State == names.Missed }

// has reports whether the name is that of a file with a number, and the only one. A close may cross a call that takes the name away.
func (s slot) has(number int64) bool {
	return s.State == names.Present && s.Info.FileNumber() == number && s.Info.Completed && s.Info.Links == 0 && !s.Info.MountPoint && !s.Unsettled(false)
}

// place is what the masters must find at the name. With bytes, that includes the version.
func (s slot) place(bytes bool) *clusterpb.Place {
	p := &clusterpb.Place{Path: s.Path(), Directory: s.Dir.ID}
	if s.State == names.Present {
		p.File = s.Info.FileNumber()
		if bytes && !s.Info.Dir {
			p.Version = s.Info.ID
		}
	}
	return p
}

// change is a change while it is planned.
type change struct {
	View
	slots []slot
	date  names.Date
	now   time.Time // as the masters keep it
}

// do has plan check a change of some names in a directory, and queues it.
func (h *Holder) do(ctx context.Context, within string, bytes int, all []HeldName, plan func(change) (Plan, bool)) error {
	var c change
	end := func() {
		for _, s := range c.slots {
			s.End()
		}
	}
	return h.Queue.Do(ctx, Request{Within: within, Bytes: bytes, Done: end, Plan: func(v View) (Plan, bool) {
		now := time.Now()
		c = change{View: v, date: names.Date{Asked: h.Tick(), Learned: now}, now: time.UnixMilli(now.UnixMilli())}
		for _, n := range all {
			question := h.Table.Ask(n.Path())
			c.slots = append(c.slots, slot{n, question, h.Table.Find(n.In, n.Name)})
			if !h.known(n) || !c.mayChangeNames(n.Dir) {
				return Plan{}, false
			}
		}
		return plan(c)
	}})
}

// mayChangeNames reports whether the masters let the mount's user change the names in a directory. It errs on the side of asking them.
func (c change) mayChangeNames(dir client.Info) bool {
	const writeAndSearch = 0o300
	return c.Superuser || dir.Owner == c.User && dir.Mode&writeAndSearch == writeAndSearch
}

func (c change) owns(info client.Info) bool { return c.Superuser || info.Owner == c.User }

// reserve returns an id. unused takes it back.
func (h *Holder) reserve(ctx context.Context) (id client.Info, unused func(), err error) {
	h.mu.Lock()
	if n := len(h.spare); n > 0 && time.Since(h.spare[n-1].Created) < time.Minute {
		id, h.spare = h.spare[n-1], h.spare[:n-1]
	} else {
		h.spare = nil
	}
	h.mu.Unlock()
	if id.ID == 0 {
		id, err = h.Reserve(ctx)
		id.Created = time.Now()
	}
	return id, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.spare = append(h.spare, id)
	}, err
}

// A grant costs two journal entries and two round trips, so a mount asks for one only when more changes are likely.
const (
	rowLength    = 3           // changes in a row earn the directory above them all
	newRowLength = 2           // or a directory that the mount has just made
	rowPause     = time.Second // between two changes of a row, at most
	newFor       = 10 * time.Second
	refusedFor   = 5 * time.Second
	mostNoted    = 256 // new and refused directories
)

// earner decides which tree to ask for. It is told of the changes that could have been queued under a grant.
type earner struct {
	row     []string // the directories of the last changes
	last    time.Time
	made    map[string]*newDir
	refused map[string]time.Time
	// After each refusal, twice as many changes go by without a request. So refusals cost a row little, whatever its directories are.
	skip, skipped int
}

type newDir struct {
	made    time.Time
	changes int
}

// noteMade is called for a directory that the masters have made for the mount.
func (e *earner) noteMade(dir string, now time.Time) {
	if e.made == nil || len(e.made) >= mostNoted {
		e.made = map[string]*newDir{}
	}
	e.made[dir] = &newDir{made: now}
}

// noteChange is called for a change in a directory, and returns the tree to ask for; empty if there is none.
func (e *earner) noteChange(dir string, now time.Time) (tree string) {
	if now.Sub(e.last) > rowPause {
		e.row, e.skip = nil, 0
	}
	e.row, e.last = append(e.row[max(0, len(e.row)-rowLength+1):], dir), now
	var candidates []string
	if len(e.row) == rowLength {
		candidates = append(candidates, commonAncestor(e.row...))
	}
	var fresh []string
	for at := dir; at != "/"; at = path.Dir(at) {
		if d := e.made[at]; d != nil && now.Sub(d.made) < newFor {
			if d.changes++; d.changes >= newRowLength {
				fresh = append([]string{at}, fresh...)
			}
		}
	}
	if len(e.row) == rowLength {
		fresh = append(fresh, dir)
	}
	if e.skipped++; e.skipped <= e.skip {
		return ""
	}
	for _, tree := range append(candidates, fresh...) {
		if now.Sub(e.refused[tree]) > refusedFor {
			return tree
		}
	}
	return ""
}

// noteAnswer is called when the masters have answered.
func (e *earner) noteAnswer(tree string, granted bool, now time.Time) {
	if granted {
		e.row, e.skip = nil, 0
		delete(e.made, tree)
		return
	}
	if len(e.refused) >= mostNoted {
		maps.DeleteFunc(e.refused, func(_ string, at time.Time) bool { return now.Sub(at) > refusedFor })
	}
	if e.refused == nil {
		e.refused = map[string]time.Time{}
	}
	e.refused[tree], e.skip, e.skipped = now, min(2*e.skip+1, mostNoted), 0
}

// commonAncestor returns the deepest directory at or above all of some.
func commonAncestor(dirs ...string) string {
	common := dirs[0]
	for _, dir := range dirs[1:] {
		for !paths.Within(dir, common) {
			common = path.Dir(common)
		}
	}
	return common
}
