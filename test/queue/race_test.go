package queue

import (
	"errors"
	"fmt"
	"sync"
	"syscall"
)

// race has all mounts and the observer make changes that exclude each other, in an area that one mount holds.
func (w *world) race() (faulty bool) {
	a, racers := w.newArea(), append(w.shuffledHosts(), nil)
	w.note("scene: race")
	p := w.newProgram(racers[0], a)
	kind, changes := w.rivals(p, len(racers))
	for _, h := range racers[1:3] {
		if w.random.IntN(2) == 0 { // so that its table has the names as they were
			w.lookup(h, changes[0].at)
		}
	}
	prepared := p.model()
	p.accepts = func(c change) bool { return !prepared.has(c.at) && !prepared.has(c.to) }
	p.earn()
	w.must(p.host.drain(w.ctx)) // only the rival itself may be parked
	if holds, _ := p.host.queue.Holds(a.root); holds {
		w.count("races under a grant: " + kind)
	}

	var running sync.WaitGroup
	errs := make([]error, len(racers))
	for i, h := range racers {
		random := w.fork()
		running.Go(func() {
			if pause(random); h == nil {
				errs[i] = callMasters(w.ctx, w.observer, changes[i])
			} else {
				errs[i] = h.do(w.ctx, changes[i])
			}
			w.note("racer %d: %v: %v", i, changes[i], errs[i])
		})
	}
	pause(w.random)
	faulty = w.disturb(p.host)
	running.Wait()
	w.must(p.host.drain(w.ctx))

	if parked := p.host.takeParked(); len(parked) > 0 { // its success has been taken back
		if complaints := lacking(parked[0].Folder, changes[:1]); !p.mayBeLate() || len(complaints) > 0 {
			w.fail("%s has parked its change of a race; revoked: %t %q", p.host.name, p.mayBeLate(), complaints)
		}
		w.checkReport(p.host, changes[0])
		errs[0] = syscall.EEXIST
	}
	var winners []change
	for i, err := range errs {
		if err == nil {
			winners = append(winners, changes[i])
		} else if !errors.Is(err, syscall.EEXIST) && !errors.Is(err, syscall.ENOENT) {
			w.fail("%v has lost a race with: %v", changes[i], err)
		}
	}
	if len(winners) != 1 {
		w.fail("a race has %d winners: %v", len(winners), winners)
		return faulty
	}
	if errs[0] == nil {
		w.count(holderWins)
	} else {
		w.count(holderLosses)
	}
	a.model = p.model().after(winners[0])
	w.check(a)
	return faulty
}

const (
	forCreate = "create"
	forMkdir  = "mkdir"
	fromOne   = "rename from one name"
	toOne     = "rename to one name"
)

// rivals returns changes of which only one can succeed. The program makes the files that they need.
func (w *world) rivals(p *program, n int) (kind string, changes []change) {
	kind, prize := oneOf(w.random, forCreate, forMkdir, fromOne, toOne), p.area.root+"/prize"
	for i := range n {
		var c change
		switch own := fmt.Sprint(p.area.root, "/racer-", i); kind {
		case forCreate:
			c = w.newChange(put, prize)
		case forMkdir:
			c = w.newChange(mkdir, prize)
			c.mode = 0o700 | uint32(i)
		case fromOne:
			c = change{verb: rename, at: prize, to: own}
		case toOne:
			c = change{verb: rename, at: own, to: prize}
		}
		if changes = append(changes, c); c.verb == rename && !p.model().has(c.at) {
			w.must(p.try(w.newChange(put, c.at)))
		}
	}
	return kind, changes
}
