package writeback

import (
	"fmt"
	"slices"

	"goosefs/ufs"
)

// series are the checkpoints of one program. It removes the old one when it has written the new one.
type series struct {
	dir      string
	style    int
	rounds   int
	latest   string           // "": none was written
	versions []tree           // the files of each checkpoint, under their last names
	had      bool             // the store has had a whole one
	points   bool             // it rewrites a small file after each checkpoint
	pointers map[content]tree // the checkpoint that each version of that file names
}

// How a checkpoint is written.
const (
	plainFile = iota
	renamedFile
	plainDir
	renamedDir
	styles
)

func (a *actor) checkpoint(in *area) {
	if a.series == nil {
		s := &series{dir: "jobs/" + a.name, style: a.r.IntN(styles), points: chance(a.r, 2), pointers: map[content]tree{}}
		if !a.do(in, change{verb: mkdir, name: s.dir}) {
			return
		}
		a.series = s
		a.w.locked(func() { a.w.series = append(a.w.series, s) })
	}
	s := a.series
	s.rounds++
	name := fmt.Sprint(s.dir, "/step-", s.rounds)
	at, files := name, []string{""}
	if s.style == renamedFile || s.style == renamedDir {
		at = s.dir + "/tmp"
	}
	if s.style >= plainDir {
		if files = []string{"/model", "/state"}; !a.do(in, change{verb: mkdir, name: at}) {
			return
		}
	}
	whole := tree{}
	for _, file := range files {
		if !a.write(in, at+file) {
			return
		}
		a.w.locked(func() { whole[name+file] = in.tree[at+file] })
	}
	a.w.locked(func() { s.versions = append(s.versions, whole); s.check(a.w) })
	if at != name && !a.do(in, change{verb: rename, from: at, name: name}) {
		return
	}
	if pointer := s.dir + "/latest"; s.points {
		if !a.writeOf(in, pointer, small) {
			return
		}
		a.w.locked(func() { s.pointers[in.tree[pointer]] = whole; s.check(a.w) })
	}
	old := s.latest
	if s.latest = name; old == "" {
		return
	}
	if s.style < plainDir || chance(a.r, 2) {
		a.do(in, change{verb: oneOf(a.r, removeAll, removeAll, remove), name: old})
		return
	}
	for _, file := range append(files, "") { // as rm does through a mount
		a.do(in, change{verb: remove, name: old + file})
	}
}

func (t tree) hasAll(files tree) bool {
	for name, c := range files {
		if t[name] != c {
			return false
		}
	}
	return true
}

func (s *series) check(w *world) {
	has := slices.ContainsFunc(s.versions, w.store.hasAll)
	if s.had && !has && w.areaOf(s.dir).exact {
		w.complain("the store has no whole checkpoint in %s any more", s.dir)
	}
	s.had = has
	for name, c := range s.pointers[w.store[s.dir+"/latest"]] {
		if w.versions[c].length > small && w.store[name] != c && w.areaOf(s.dir).exact {
			w.complain("the store has the pointer of %s, and %v at %s, not %v", s.dir, w.store[name], name, c)
		}
	}
}

// job is a directory to which several clients write parts, and one then the marker.
type job struct {
	dir   string
	style int
	parts tree // by their base names
	ended bool // no more parts come
}

// Where the parts are written.
const (
	inPlace     = iota
	inTemporary // below the directory; each is moved up
	inSibling   // with the marker; that directory is renamed
)

func (j *job) workDir() string { return j.dir + [...]string{"", "/_temporary", ".tmp"}[j.style] }

// workOnJob begins a job, writes a part of it, or commits it.
func (a *actor) workOnJob(in *area) {
	w := a.w
	if len(w.jobs) == 0 || w.jobs[len(w.jobs)-1].ended {
		j := &job{dir: fmt.Sprint("jobs/out-", len(w.jobs)), style: a.r.IntN(3), parts: tree{}}
		w.locked(func() { w.jobs = append(w.jobs, j) })
		j.ended = j.style == inTemporary && !a.do(in, change{verb: mkdir, name: j.dir}) || !a.do(in, change{verb: mkdir, name: j.workDir()})
	}
	j := w.jobs[len(w.jobs)-1]
	if !j.ended && (len(j.parts) == 0 || chance(a.r, 2)) {
		part := fmt.Sprint("part-", len(j.parts))
		if j.ended = !a.write(in, j.workDir()+"/"+part); !j.ended {
			w.locked(func() { j.parts[part] = in.tree[j.workDir()+"/"+part] })
		}
	}
	if !j.ended && (len(j.parts) > 1 || chance(a.r, 2)) {
		j.ended = true
		a.commit(in, j)
	}
}

func (a *actor) commit(in *area, j *job) {
	if j.style == inTemporary {
		for _, part := range j.parts.names("", anything) {
			if !a.do(in, change{verb: rename, from: j.workDir() + "/" + part, name: j.dir + "/" + part}) {
				return
			}
		}
		if chance(a.r, 2) {
			a.do(in, change{verb: removeAll, name: j.workDir()})
		}
	}
	length := oneOf(a.r, 0, 0, small)
	if j.style != inSibling {
		a.writeOf(in, j.dir+"/"+ufs.Marker, length)
	} else if a.writeOf(in, j.workDir()+"/"+ufs.Marker, length) {
		a.do(in, change{verb: rename, from: j.workDir(), name: j.dir})
	}
}

func (j *job) check(w *world) {
	if w.store[j.dir+"/"+ufs.Marker] == absent {
		return
	}
	for part, c := range j.parts {
		if got := w.store[j.dir+"/"+part]; got != c {
			w.complain("the store has %s in %s, and %v at %s, not %v", ufs.Marker, j.dir, got, part, c)
		}
	}
}
