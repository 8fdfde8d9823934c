package queue

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/queue"
)

// silence cuts a holder off while its program goes on, until the observer has read its area and another mount has changed that. The
// holder may be killed then, and its next process sends what is in the journal.
func (w *world) silence() (faulty bool) {
	hosts, a := w.shuffledHosts(), w.pickAreas(1)[0]
	w.note("scene: silence")
	p := w.newProgram(hosts[0], a)
	p.earn()
	p.run(w.random.IntN(4))

	kind, more := oneOf(w.random, cut, silent, silent, deafness, deafness), 1+w.random.IntN(8)
	heal := w.disconnect(p.host, kind)
	var running sync.WaitGroup
	var healed atomic.Bool
	var lastErr error // of the change that has waited for the masters
	p.accepts = func(c change) bool { return c.verb != rewrite }
	running.Go(func() {
		for ; more > 0 && lastErr == nil && !healed.Load(); more-- {
			pause(p.random)
			lastErr = p.try(p.next())
		}
	})
	end := sync.OnceFunc(func() {
		healed.Store(true)
		heal()
		running.Wait()
	})
	defer end()
	time.Sleep(time.Second)
	elects := kind != deafness && w.random.IntN(6) == 0 // a deaf mount could reach the next leader at any time
	if elects {
		w.elect()
	}

	changes, _, returned := p.progress()
	seen := w.read(a)
	w.note("the observer reads %v", seen)
	moments := p.expect("the observer", returned, seen, func(string) bool { return true })
	if len(moments) == 0 {
		return true
	}
	intruder := w.newProgram(hosts[1], &area{a.root, moments[0].tree})
	for _, c := range w.intrusion(moments, changes) {
		w.must(intruder.try(c))
	}
	if elects { // or it may lose a grant, too
		w.must(intruder.host.drain(w.ctx))
	}
	if dies := w.random.IntN(3) == 0; dies && returned == len(changes) {
		w.note("%s is killed", p.host.name)
		p.host.kill()
		end()
		p.host = w.restart(p.host)
		w.add(recovered, returned-moments[len(moments)-1].applied)
	}
	end()
	w.must(p.host.drain(w.ctx))

	parked, now := p.host.takeParked(), w.read(a)
	var complaints []string
	for _, m := range moments { // more than one if changes have undone each other
		o := p.predict(m, intruder.changes, returned, lastErr)
		if complaints = o.complaints(now, parked); len(complaints) == 0 {
			a.model = o.tree
			w.add(appliedLate, o.late)
			w.add(parkedChanges, len(o.parked))
			if len(o.parked) > 0 {
				w.checkReport(p.host, o.parked[0])
			}
			w.settle()
			w.checkMount(p.host, a)
			return true
		}
	}
	w.fail("after the silence of %s: %s", p.host.name, strings.Join(complaints, "; "))
	return true
}

// intrusion returns changes of another mount, most of which conflict with one that the masters lack.
func (w *world) intrusion(moments []moment, changes []change) []change {
	m := moments[0]
	late := changes[m.applied:]
	if len(late) == 0 || w.random.IntN(4) == 0 {
		return nil
	}
	switch at := oneOf(w.random, oneOf(w.random, late...).paths()...); {
	case slices.ContainsFunc(moments, func(m moment) bool { return m.midway && changes[m.applied].at == at }): // it is open
	case m.free(at):
		return []change{w.newChange(put, at)}
	case m.tree[at].dir && m.free(at+"/intruder"):
		return []change{w.newChange(put, at+"/intruder")}
	case m.isFile(at) && w.random.IntN(2) == 0:
		return []change{w.newChange(rewrite, at)}
	case m.isFile(at):
		return []change{w.newChange(remove, at), w.newChange(put, at)}
	}
	return nil
}

// outcome is what has to become of the changes of a silent holder.
type outcome struct {
	tree
	late   int // how many are applied after others have missed them
	parked []change
	wrong  []string
}

// predict returns the outcome if the intrusion has come at a moment. Some changes had returned by then, and lastErr is the result of the
// one after those.
func (p *program) predict(m moment, intrusion []change, returned int, lastErr error) outcome {
	changes, states, _ := p.progress()
	o := outcome{tree: states[m.applied]}
	for _, c := range intrusion {
		o.tree = o.after(c)
	}
	excused := false
	for i := m.applied; i < len(changes); i++ {
		c := changes[i]
		conflict := len(o.parked) > 0 || o.conflicts(c, states[i])
		switch {
		case i < returned && conflict:
			o.parked = append(o.parked, c)
		case i < returned:
			o.tree, o.late = o.after(c), o.late+1
		case lastErr != nil:
			excused = conflict
		case o.allows(c): // as any call that comes after the intrusion
			o.tree = o.after(c)
		default:
			o.wrong = append(o.wrong, c.String()+" has succeeded in spite of a conflict")
		}
	}
	if lastErr != nil && !excused {
		o.wrong = append(o.wrong, "a change has failed without a conflict: "+lastErr.Error())
	}
	return o
}

func (o outcome) complaints(now view, parked []queue.Parked) []string {
	complaints := append(now.differences(o.all()), o.wrong...)
	switch {
	case len(o.parked) == 0 && len(parked) > 0:
		return append(complaints, "changes are parked without a conflict")
	case len(o.parked) > 0 && len(parked) != 1:
		return append(complaints, o.parked[0].String()+" is not parked")
	case len(parked) > 0:
		return append(complaints, lacking(parked[0].Folder, o.parked)...)
	}
	return complaints
}

// lacking returns what a folder of parked changes does not have of some.
func lacking(folder string, changes []change) (complaints []string) {
	var list string
	var contents []string
	err := filepath.WalkDir(folder, func(at string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(at)
		if contents = append(contents, string(content)); d.Name() == "changes.txt" {
			_, list, _ = strings.Cut(string(content), "\n") // the first line has the cause
		}
		return err
	})
	if err != nil {
		return []string{err.Error()}
	}
	for _, c := range changes {
		_, rest, listed := strings.Cut(list, strconv.Quote(c.at))
		if list = rest; !listed || c.verb == put && !slices.Contains(contents, c.content) {
			complaints = append(complaints, "the parked changes lack "+c.String())
		}
	}
	return complaints
}

// checkReport checks that an fsync of the directory of a parked change fails.
func (w *world) checkReport(h *host, parked change) {
	if h.policy == queue.Committed {
		w.fail("%s has parked changes", h.name)
	}
	if err := h.queue.Sync(w.ctx, h.dirs[parked]); !errors.Is(err, syscall.EIO) {
		w.fail("%s has parked %v, and a sync of its directory says: %v", h.name, parked, err)
	}
}
