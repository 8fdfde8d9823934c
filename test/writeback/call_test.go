package writeback

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// harm is what a call may remove or replace of the outsider's versions.
type harm struct {
	area   *area
	target client.Info // what the client found under the name
	shown  []*version  // there and below
	// A call about a name that the namespace lacks, or about a directory, asks the store. It then acts on what it finds, as it would on
	// any file system. since is when the client began to look; zero if the call has no reason to ask.
	since time.Time
}

func (h *harm) covers(v *version) bool {
	if h.area.turn == nil && v.shown { // another client may have moved it here
		return true
	}
	return slices.Contains(h.shown, v) || !h.since.IsZero() && !v.seen.Before(h.since)
}

// endHarm is called, with the world's lock held, when a call has returned.
func (a *actor) endHarm(done bool) {
	if a.harm != nil && done {
		for _, v := range a.w.versions {
			v.given = v.given || v.area == a.harm.area && a.harm.covers(v)
		}
	}
	a.harm = nil
}

// lookUp looks at the name of a change first, as the kernel and rm do.
func (a *actor) lookUp(in *area, c change) *harm {
	h := &harm{area: in, since: time.Now()}
	if !in.contested && c.verb != write && chance(a.r, 2) {
		return h
	}
	h.target = a.stat(in, c.name)
	found := []client.Info{h.target}
	if c.verb == removeAll && h.target.Dir && in.contested {
		found = a.walk(in, c.name, client.StatOptions{})
	}
	if h.target.ID != 0 && !h.target.Dir && in.turn != nil {
		h.since = time.Time{}
	}
	a.w.locked(func() {
		for _, info := range found {
			if v := a.w.outsidersOf(info.Length); v != nil {
				h.shown = append(h.shown, v)
			}
		}
	})
	return h
}

// call makes a change, checks the answer, and says whether the change was made.
func (a *actor) call(in *area, c change, h *harm, how string, do func() error) bool {
	w := a.w
	w.mu.Lock()
	w.counts["changes"]++
	w.note("%s: %v%s ...", a.name, c, how)
	if c.verb != create && c.verb != mkdir && c.verb != rename {
		a.harm = h
	}
	allowed, lost, movesDir := in.tree.allows(c), in.lost, in.tree[c.from] == directory
	troubles := w.troubles
	var undo func() []string
	if in.exact && allowed {
		undo = w.expect(in, c)
	}
	w.mu.Unlock()

	err := do()
	stays := err != nil && c.content != absent && a.kind != client.AsyncThrough && a.has(c)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.note("%s: %v: %s", a.name, c, outcome(err))
	w.unsure = w.unsure || err != nil && w.troubles > 0
	a.endHarm(err == nil || stays || c.verb == removeAll || in.lost != lost)
	switch {
	case !in.exact:
		if err == nil {
			in.tree = in.tree.after(c)
		} else if stays || c.verb == removeAll || in.lost != lost {
			in.tree.remove(c.name)
			in.tree.remove(max(c.from, "-"))
		}
	case !allowed:
		if err == nil {
			w.complain("%v succeeds", c)
		}
	case err == nil:
		if a.kind != client.AsyncThrough && how != ", unfinished" && !(movesDir && w.plan.Bucket) {
			a.checkStored(in, c, (c.content == absent || c.content.isLink()) && (w.troubles != troubles || w.refused || w.plan.Outsider))
		}
	case !a.mayFail() && !(w.refused && errors.Is(err, syscall.EACCES) && c.content != absent): // a new file, while the store is known to refuse
		w.complain("%v fails: %v", c, err)
	case stays:
		w.counts["excused: a file stays whose close failed"]++
	case in.lost != lost:
		w.excuse(in, "a call failed, and an answer was lost")
	case c.verb == removeAll:
		w.excuse(in, "a recursive removal failed")
	default:
		w.counts["calls that failed"]++
		if followed := undo(); len(followed) > 0 {
			w.complain("%v failed, and has changed %v in the store", c, followed)
		}
	}
	return err == nil
}

// has says whether the namespace has what a write was to leave.
func (a *actor) has(c change) bool {
	got, _ := a.contentOf(c.name)
	return got == c.content
}

// checkStored checks that the store has followed a call that writes through. One that has changed the namespace cannot fail any more. So
// if the store then hinders it, it returns and leaves the rest to the log.
func (a *actor) checkStored(in *area, c change, hindered bool) {
	for _, name := range []string{c.name, c.from} {
		if got, want := a.w.store[name], in.tree[name]; got != want && hindered {
			a.w.counts["excused: a hindered call leaves its rest to the log"]++
			return
		} else if got != want {
			a.w.complain("%v has returned under %v, and the store has %v at %s, not %v", c, a.kind, got, name, want)
		}
	}
}
