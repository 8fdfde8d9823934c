package queue

import (
	"errors"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse/queue"
	"goosefs/internal/client"
)

// program changes an area through a mount.
type program struct {
	*world
	host    *host
	area    *area
	random  *rand.Rand
	accepts func(change) bool
	revoked int // grants of the mount before it began

	mu       sync.Mutex
	changes  []change // that have begun
	states   []tree   // before each of them, and after the last
	returned int      // how many have succeeded
}

func (w *world) newProgram(h *host, a *area) *program {
	return &program{
		world: w, host: h, area: a, random: w.fork(), accepts: func(change) bool { return true }, revoked: w.revocations.of(h), states: []tree{a.model},
	}
}

func (p *program) progress() (changes []change, states []tree, returned int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changes, p.states, p.returned
}

// model is the area with all changes that have begun.
func (p *program) model() tree {
	_, states, _ := p.progress()
	return states[len(states)-1]
}

func (p *program) try(c change) error {
	next := p.model().after(c)
	p.mu.Lock()
	p.changes, p.states = append(p.changes, c), append(p.states, next)
	p.mu.Unlock()
	err := p.host.do(p.ctx, c)
	p.note("%s: %v: %v", p.host.name, c, err)
	if err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.returned++
	}
	return err
}

func (p *program) next() change {
	return p.model().invent(p.random, p.area.root, p.newChange, p.accepts)
}

// run makes some changes, none of which may fail.
func (p *program) run(n int) {
	for ; n > 0 && !p.t.Failed(); n-- {
		pause(p.random)
		c := p.next()
		if err := p.try(c); err != nil {
			p.fail("%s: %v has failed without a conflict: %v", p.host.name, c, err)
		}
	}
}

// earn makes changes until the mount holds the whole area, or seems not to get it.
func (p *program) earn() {
	for range 12 {
		if holds, _ := p.host.queue.Holds(p.area.root); holds {
			p.count(grants)
			return
		}
		p.run(1)
	}
}

// mayBeLate reports whether the masters may lack changes that have returned.
func (p *program) mayBeLate() bool {
	return p.host.policy != queue.Committed && p.revocations.of(p.host) > p.revoked
}

// moment is a state that others may see: that after some changes, and perhaps in the middle of the next.
type moment struct {
	tree
	applied int
	midway  bool
}

// moments returns those that show a view, from some changes on.
func (p *program) moments(from int, seen view, shows func(at string) bool) (found []moment) {
	changes, states, _ := p.progress()
	for i := from; i < len(states); i++ {
		if maps.Equal(states[i].view(shows), seen) {
			found = append(found, moment{states[i], i, false})
		} else if i < len(changes) && maps.Equal(states[i].during(changes[i]).view(shows), seen) {
			found = append(found, moment{states[i].during(changes[i]), i, true})
		}
	}
	return found
}

// expect fails unless a read shows the changes that had returned before it.
func (p *program) expect(reader string, returned int, seen view, shows func(at string) bool) []moment {
	p.t.Helper()
	found := p.moments(returned, seen, shows)
	p.count(readsChecked)
	if len(found) == 0 && p.mayBeLate() {
		found = p.moments(0, seen, shows)
	}
	if _, states, _ := p.progress(); len(found) == 0 {
		p.fail("%s does not see the changes of %s that have returned: %q", reader, p.host.name, seen.differences(states[returned].view(shows)))
	}
	return found
}

func missing(err error) bool {
	return errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOTDIR)
}

// lookup describes a path as a mount shows it, or the observer if h is nil.
func (w *world) lookup(h *host, at string) string {
	var info client.Info
	var err error
	if h == nil {
		info, err = w.observer.Stat(w.ctx, at, client.StatOptions{})
	} else {
		info, err = h.lookup(w.ctx, at)
	}
	switch {
	case missing(err):
		return absent
	case err != nil:
		return err.Error()
	}
	return describeInfo(info)
}

// inspect has a mount, or the observer if h is nil, look at the last change that has returned.
func (p *program) inspect(random *rand.Rand, h *host) {
	changes, _, returned := p.progress()
	if returned == 0 {
		return
	}
	at, reader, seen := oneOf(random, changes[returned-1].paths()...), "the observer", view{}
	if h != nil {
		reader = h.name
	}
	shows := func(other string) bool { return other == at }
	if h == nil && random.IntN(3) == 0 {
		at, shows = p.area.root, func(other string) bool { return path.Dir(other) == p.area.root }
		for info, err := range p.observer.List(p.ctx, at, client.StatOptions{}) {
			if err != nil {
				p.fail("%v", err)
			}
			seen[info.Path] = describeInfo(info)
		}
	} else if got := p.lookup(h, at); got != absent {
		seen[at] = got
	}
	p.note("%s reads %s: %v", reader, at, seen)
	p.expect(reader, returned, seen, shows)
}

// work has some mounts change an area each. The observer and an idle mount read there, meanwhile and at once afterwards.
func (w *world) work() (faulty bool) {
	hosts := w.shuffledHosts()
	areas := w.pickAreas(1 + w.random.IntN(len(hosts)))
	w.note("scene: work")
	var running sync.WaitGroup
	var programs []*program
	for i, a := range areas {
		p, random := w.newProgram(hosts[i], a), w.fork()
		programs = append(programs, p)
		readers := []*host{nil}
		if i == 0 && len(areas) < len(hosts) {
			readers = append(readers, hosts[len(areas)])
		}
		running.Go(func() {
			var reading sync.WaitGroup
			reading.Go(func() {
				for range random.IntN(3) {
					time.Sleep(time.Duration(random.IntN(80)) * time.Millisecond)
					p.inspect(random, oneOf(random, readers...))
				}
			})
			p.earn()
			p.run(4 + p.random.IntN(10))
			reading.Wait()
			p.inspect(random, oneOf(random, readers...))
		})
	}
	time.Sleep(time.Duration(w.random.IntN(60)) * time.Millisecond)
	faulty = w.disturb(hosts[0])
	running.Wait()
	w.settle()
	for _, p := range programs {
		p.area.model = p.model()
		w.check(p.area)
	}
	return faulty
}

// changeSource puts or deletes an object in the root of an area, while a mount has changes of other names queued there.
func (w *world) changeSource() (faulty bool) {
	h, a := oneOf(w.random, w.hosts...), w.pickAreas(1)[0]
	w.note("scene: source")
	w.flush()
	foreign := w.newChange(put, a.root+"/"+oneOf(w.random, "a", "b", "c", "d", "e"))
	if a.model.isFile(foreign.at) {
		foreign.verb = oneOf(w.random, put, remove)
	} else if a.model.has(foreign.at) {
		foreign.at += "-" + foreign.content[max(0, len(foreign.content)-4):]
	}
	p := w.newProgram(h, a)
	p.accepts = func(c change) bool { return !slices.Contains(c.paths(), foreign.at) }
	p.earn()
	w.lookup(h, foreign.at)
	p.run(1 + w.random.IntN(4))
	if holds, _ := h.queue.Holds(a.root); holds {
		w.count(sourceChanges)
	}
	w.note("the source: %v", foreign)
	if foreign.verb == put {
		w.bucket.Put(key(foreign.at), []byte(foreign.content))
	} else {
		w.bucket.Delete(key(foreign.at))
	}
	var running sync.WaitGroup
	more := w.random.IntN(8)
	running.Go(func() { p.run(more) })
	pause(w.random)
	for info, err := range w.observer.List(w.ctx, a.root, client.StatOptions{Sync: true}) {
		if err != nil {
			w.fail("%v", err)
		} else if info.Path == foreign.at {
			foreign.mode = info.Mode // which is the source's to choose
		}
	}
	running.Wait()
	a.model = p.model().after(foreign)
	if got, want := w.lookup(h, foreign.at), a.model.describe(foreign.at); got != want {
		w.fail("after a sync %s shows %s as %q, want %q", h.name, foreign.at, got, want)
	}
	p = w.newProgram(h, a)
	p.run(6)
	a.model = p.model()
	w.check(a)
	return false
}
