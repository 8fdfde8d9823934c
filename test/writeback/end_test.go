package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// catchesUp is how long the store may take to follow, when it makes no more trouble.
const catchesUp = 10 * time.Minute

// abandonedAfter is when the leader removes a file whose writer could not end it, because another client has renamed its directory.
const abandonedAfter = 5 * time.Minute

// end lets the store catch up, decides what is parked, and compares.
func (w *world) end() {
	a := w.actors[0]
	if w.failed() {
		return
	}
	if w.plan.Refusals && chance(a.r, 2) { // so that a refusal lasts
		w.tell("%s: flush: %s", a.name, outcome(a.fs.Drain(a.ctx, "/", 90*time.Second, nil)))
	}
	w.locked(func() { w.calm = true; w.note("the store makes no more trouble") })
	flush := !chance(a.r, 4)
	for until := time.Now().Add(catchesUp); !w.failed(); time.Sleep(time.Second) {
		if flush {
			a.flush("", 0)
		}
		left := a.backlog("")
		if left.Total().Changes == 0 {
			break
		}
		if time.Now().After(until) {
			w.fail("the store does not catch up: %+v", left)
		}
		if len(left.Changes) > 0 && left.Changes[0].Parked != "" {
			a.decide(left.Changes[0], w.plan.Drop)
		}
	}
	if w.failed() {
		return
	}
	w.locked(w.checkInbox)
	wrong := w.compare()
	// After a call with an unknown outcome the leader reads its names again, in its own time.
	for pause := time.Second; wrong != nil && w.unsure && pause < 2*time.Minute; pause *= 2 {
		time.Sleep(pause)
		wrong = w.compare()
	}
	if errors.Is(wrong, errIncomplete) {
		time.Sleep(2 * abandonedAfter)
		wrong = w.compare()
	}
	if wrong != nil {
		w.fail("at the end %v", wrong)
	}
	for until := time.Now().Add(2 * time.Minute); w.uploadsLeft() != nil && !w.failed(); time.Sleep(time.Second) {
		if time.Now().After(until) {
			w.fail("%v", w.uploadsLeft())
		}
	}
	if w.vendor != nil && !w.failed() {
		w.compareNewCluster()
	}
}

// uploadsLeft excuses only empty uploads, and only as many as have lost their ids.
func (w *world) uploadsLeft() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.vendor != nil && len(w.vendor.bucket.Parts()) > 0 {
		return fmt.Errorf("uploads with parts are left: %v", w.vendor.bucket.Parts())
	}
	if n := w.owner.Uploads(); n > w.orphans {
		return fmt.Errorf("%d uploads are left", n)
	}
	return nil
}

// operate does what an operator does meanwhile.
func (a *actor) operate(in *area) {
	a.flush(in.name, time.Second)
	if left := a.backlog(in.name); len(left.Changes) > 0 && left.Changes[0].Parked != "" && in.turn != nil {
		a.decide(left.Changes[0], false)
	}
}

func (a *actor) flush(dir string, patience time.Duration) {
	ctx, cancel := context.WithTimeout(a.ctx, 20*time.Second)
	defer cancel()
	err := a.fs.Drain(ctx, "/"+dir, patience, nil)
	a.w.locked(func() {
		a.w.note("%s: flush /%s: %s", a.name, dir, outcome(err))
		if _, stuck := errors.AsType[*client.StuckError](err); err != nil && !stuck && ctx.Err() == nil {
			a.w.complain("flush: %v", err)
		}
		if in := a.w.areaOf(dir); err == nil && in != nil && in.exact {
			if d := in.tree.differences(a.w.store, dir); d != "" {
				a.w.complain("after a flush the namespace differs from the store: %s", d)
			}
		}
	})
}

// backlog asks what is pending, and checks that all that is parked has a cause.
func (a *actor) backlog(dir string) client.Backlog {
	w := a.w
	left, err := a.fs.Backlog(a.ctx, "/"+dir, 100)
	w.locked(func() {
		if err != nil {
			w.complain("backlog: %v", err)
		}
		for _, c := range left.Changes {
			switch in := w.areaOf(c.Path[1:]); {
			case c.Parked == "":
			case c.Parked == "lost" && w.outages > 0:
			case c.Parked == "refused" && w.refused:
			case c.Parked == "unreplaced" && slices.ContainsFunc(w.areas, func(in *area) bool { return in.dropped }):
			case c.Parked == "conflict" && in != nil && (in.contested && (w.plan.Outsider || w.script != nil) || in.dropped):
			default:
				w.complain("parked without a cause: %+v", c)
			}
		}
	})
	return left
}

// decide resolves a parked change. A conflict goes either way.
func (a *actor) decide(c client.LoggedChange, dropRefused bool) {
	w, in := a.w, a.w.areaOf(c.Path[1:])
	if w.failed() || c.Parked == "lost" { // that ends by itself when the worker is back
		return
	}
	if in.name == "x" { // both versions have survived
		var ours []string
		w.locked(func() { ours = in.tree.names(in.name, content.isFile) })
		for _, name := range ours {
			a.read(in, name)
		}
	}
	keep := client.KeepGooseFS
	if c.Parked == "conflict" && chance(a.r, 2) || c.Parked == "refused" && dropRefused {
		keep = client.KeepStore
	}
	err := a.resolve(in, c, keep)
	if errors.Is(err, syscall.EBUSY) && c.Parked == "conflict" && keep == client.KeepGooseFS { // the outsider has made that impossible
		err = a.resolve(in, c, client.KeepStore)
	}
	if err != nil {
		w.fail("resolve %s: %v", c.Path, err)
	}
}

func (a *actor) resolve(in *area, c client.LoggedChange, keep client.Keep) error {
	w := a.w
	w.locked(func() {
		w.note("%s: resolve %+v, keep %v ...", a.name, c, keep)
		w.counts["resolved: "+c.Parked+", keep "+keep.String()]++
		if keep == client.KeepStore {
			in.dropped = true
			w.excuse(in, "a refused change was dropped")
		} else {
			a.harm = &harm{area: in, since: w.began} // what goosefs has found in its way
		}
	})
	_, count, err := a.fs.Resolve(a.ctx, c.Path, keep)
	w.locked(func() {
		w.note("%s: resolved %d: %s", a.name, count, outcome(err))
		a.endHarm(true)
	})
	return err
}

var errIncomplete = errors.New("it was never completed")

// compare says how what clients see differs from what the store has, and from what they have written.
func (w *world) compare() error {
	for i, in := range w.areas {
		if wrong := w.actors[i%len(w.actors)].compare(in, client.StatOptions{Sync: in.contested && w.plan.Outsider}); wrong != nil {
			return wrong
		}
	}
	return nil
}

func (a *actor) compare(in *area, o client.StatOptions) (wrong error) {
	seen := tree{in.name: directory}
	for _, info := range a.walk(in, in.name, o) {
		name, c := info.Path[1:], directory
		if !info.Completed && in.turn == nil {
			return fmt.Errorf("%s: %w", name, errIncomplete)
		}
		if !info.Dir {
			var err error
			if c, err = a.contentOf(name); err != nil {
				return fmt.Errorf("%s cannot be read: %w", name, err)
			}
		}
		if seen[name] = c; info.Persistence != "PERSISTED" {
			return fmt.Errorf("%s is %s", name, info.Persistence)
		}
	}
	a.w.locked(func() {
		if d := seen.differences(a.w.store, in.name); d != "" {
			wrong = fmt.Errorf("the namespace differs from the store: %s", d)
		}
		if d := seen.differences(in.tree, in.name); d != "" && in.exact {
			wrong = fmt.Errorf("the namespace differs from what clients have made: %s", d)
		}
	})
	return wrong
}
