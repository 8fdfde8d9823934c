package writeback

import (
	"slices"
	"time"

	"goosefs/test/rolestest"
	"goosefs/ufs"
)

// meddle is the outsider. It writes and removes files of the store, mostly under names that clients use.
func (w *world) meddle() {
	if !w.plan.Outsider {
		return
	}
	r := random(w.plan.Seed, 4)
	times := 2 + r.IntN(6)
	for range times {
		time.Sleep(upTo(r, 2*(w.plan.lasts()+time.Second)/time.Duration(times)))
		w.mu.Lock()
		if w.vendor != nil {
			w.vendor.awaitComparisons()
		}
		in := w.areaOf(oneOf(r, "x", "x", "y"))
		names := append(in.tree.names(in.name, content.isFile), w.store.names(in.name, content.isFile)...)
		names = append(names, oneOf(r, append(w.store.names(in.name, isDir), in.name)...)+"/"+oneOf(r, "f", "g", "h", "theirs"))
		switch name := oneOf(r, names...); {
		case w.store[name] == directory || w.belowFile(name):
		case w.store[name] != absent && chance(r, 5):
			w.note("outsider: remove %s", name)
			w.giveUp(name)
			w.owner.Delete(name)
		default:
			w.writeOutside(name)
		}
		w.store = w.look()
		w.mu.Unlock()
	}
}

// giveUp notes that the outsider itself takes a version away. A move in a bucket may still have to remove it under its old name.
func (w *world) giveUp(name string) {
	if v := w.versions[w.store[name]]; v != nil && v.area != nil {
		v.given = true
	}
}

func (w *world) writeOutside(name string) {
	w.giveUp(name)
	c := w.newVersion(outside + len(w.versions) + 1)
	w.versions[c].area = w.areaOf(name)
	w.note("outsider: write %s %v", name, c)
	w.counts["writes of the outsider"]++
	w.owner.Put(name, bytesOf(c, w.versions[c].length))
}

func (w *world) belowFile(name string) bool {
	return name != "" && (w.store[ufs.Parent(name)].isFile() || w.belowFile(ufs.Parent(name)))
}

// refusal is what the store does not allow.
type refusal struct {
	rights right
	below  string
}

// refuse has the store refuse something for a while, or until the end.
func (w *world) refuse() {
	if !w.plan.Refusals {
		return
	}
	r := random(w.plan.Seed, 5)
	set := func(to refusal) {
		w.locked(func() {
			w.refusal = to
			w.note("the store refuses below %q: writes %v, deletes %v", to.below, to.rights&toWrite != 0, to.rights&toDelete != 0)
		})
	}
	time.Sleep(upTo(r, w.plan.lasts()))
	set(refusal{oneOf(r, toWrite, toDelete, toWrite|toDelete), oneOf(r, "", "", "a", "a/d", "jobs")})
	if chance(r, 2) {
		time.Sleep(upTo(r, w.plan.lasts()+2*time.Second))
		set(refusal{})
	}
}

// kill ends leaders, or cuts them off from the other masters.
func (w *world) kill() {
	r, c := random(w.plan.Seed, 6), w.cluster
	for range w.plan.Deaths {
		time.Sleep(upTo(r, (w.plan.lasts()+2*time.Second)/time.Duration(w.plan.Deaths)))
		leader := 0
		if w.plan.Masters > 1 {
			address, _ := w.actors[0].fs.Leader(w.t.Context())
			leader = max(0, slices.Index(c.Addresses(), address))
		}
		host := rolestest.MasterName(leader)
		w.locked(func() { w.counts["deaths"]++ })
		if w.plan.Masters > 1 && chance(r, 3) {
			w.tell("%s leads, and is cut off from the other masters", host)
			c.SilenceMaster(leader)
			time.Sleep(upTo(r, 8*time.Second))
			c.Join(host)
			w.tell("%s is heard again", host)
			continue
		}
		w.tell("%s leads, and dies", host)
		c.Isolate(host)
		c.StopMaster(leader)
		time.Sleep(upTo(r, 2*time.Second))
		c.Join(host)
		c.StartMaster(leader)
		w.tell("%s runs again", host)
	}
}
