package writeback

import (
	"context"
	"io"
	"maps"
	"slices"

	"goosefs/test/mem"
	"goosefs/ufs"
)

// All here is called with the world's lock held.

// look reads the store.
func (w *world) look() tree {
	if w.vendor != nil {
		return w.vendor.look()
	}
	t := tree{}
	for info, err := range (mem.Bucket{UFS: w.mem}).ListAll(context.Background(), "") {
		if err != nil {
			panic(err)
		}
		if within(info.Name, inbox) {
			continue
		}
		if info.Dir {
			t[info.Name] = directory
			continue
		}
		if _, known := w.known[info.Version]; !known {
			w.known[info.Version] = w.identify(w.bytesAt(info))
		}
		c := w.known[info.Version]
		if t[info.Name] = c; c > 0 {
			w.versions[c].stored = true
		}
	}
	return t
}

func (w *world) bytesAt(info ufs.Info) []byte {
	r, err := w.mem.Open(context.Background(), info.Name, info.Version, 0, info.Size)
	if err != nil {
		panic(err)
	}
	defer r.Close()
	b := make([]byte, info.Size)
	if _, err := io.ReadFull(r, b); err != nil {
		panic(err)
	}
	return b
}

// inspect checks what a request of goosefs has made of the store.
func (w *world) inspect() {
	w.consume()
	before, now := w.store, w.look()
	if maps.Equal(before, now) {
		return
	}
	w.store = now
	left := slices.Collect(maps.Values(now))
	for name, c := range before {
		if now[name] == absent {
			w.checkState(name, absent)
		}
		if c > 0 && !slices.Contains(left, c) {
			w.checkGone(name, c)
		}
	}
	for name, c := range now {
		if before[name] != c {
			w.checkState(name, c)
		}
	}
	if w.areaOf("jobs").exact {
		for _, j := range w.jobs {
			j.check(w)
		}
		for _, s := range w.series {
			s.check(w)
		}
	}
}

// checkState checks that a name of the store has gone on to a state that it has had in the namespace.
func (w *world) checkState(name string, c content) {
	a := w.areaOf(name)
	if a == nil || c == garbage {
		w.complain("the store has %v at %s", c, name)
		return
	}
	if !a.exact {
		return
	}
	past := a.pastOf(name)
	if i := slices.Index(past, fileOrAbsent(c)); i >= 0 {
		a.past[name] = past[i:]
	} else {
		w.complain("the store has %v at %s, where it had %v and the namespace went on to %v", c, name, past[0], past[1:])
	}
}

func (a *area) pastOf(name string) []content {
	if past := a.past[name]; past != nil {
		return past
	}
	return []content{absent}
}

func fileOrAbsent(c content) content {
	if c == directory {
		return absent
	}
	return c
}

// checkGone checks that a version was free to go, which no name of the store has any more.
func (w *world) checkGone(name string, c content) {
	v := w.versions[c]
	switch {
	case v.area != nil:
		if !v.given && !w.beingGivenUp(v) {
			w.complain("the outsider's %v at %s is gone, and no client that was shown it asked for that", c, name)
		}
	case w.areaOf(name).exact && !w.superseded(v):
		w.complain("%v at %s is gone before its replacement has arrived", c, name)
	}
}

// superseded says whether a version was removed, or one of those that took its place has reached the store.
func (w *world) superseded(v *version) bool {
	if v.next > 0 {
		next := w.versions[v.next]
		return next.stored || w.superseded(next)
	}
	return v.removed || v.next == empty
}

func (w *world) beingGivenUp(v *version) bool {
	return slices.ContainsFunc(w.actors, func(a *actor) bool { return a.harm != nil && a.harm.area == v.area && a.harm.covers(v) })
}

// expect notes that the namespace is about to follow a change, and so the store may. undo takes that back, and says where the store has
// followed.
func (w *world) expect(a *area, c change) (undo func() (followed []string)) {
	before, now := a.tree, a.tree.after(c)
	both := maps.Clone(before)
	maps.Copy(both, now)
	var names []string
	var ended []*version
	left := slices.Collect(maps.Values(now))
	for name := range both {
		was, is := fileOrAbsent(before[name]), fileOrAbsent(now[name])
		if was == is {
			continue
		}
		names = append(names, name)
		a.past[name] = append(a.pastOf(name), is)
		if v := w.versions[was]; v != nil && !slices.Contains(left, was) {
			v.next, v.removed = is, is == absent
			ended = append(ended, v)
		}
	}
	a.tree = now
	return func() (followed []string) {
		a.tree = before
		for _, v := range ended {
			v.next, v.removed = absent, false
		}
		for _, name := range names {
			if past := a.past[name]; len(past) > 1 {
				a.past[name] = past[:len(past)-1]
			} else {
				followed = append(followed, name)
			}
		}
		return followed
	}
}
