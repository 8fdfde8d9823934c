package run

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/internal/wire"
)

// stage is how far a server has let a task come.
type stage int

const (
	waiting  stage = iota // it is for the next server, unless this one opens again
	admitted              // its program waits for the cache, or for its job's other hosts
	serving               // its program may run
	released              // it leaves as soon as its writes are stored
)

// task is a task as its server sees it.
type task struct {
	Request
	progress
	stage   stage
	round   *round
	peer    *peer
	starter bool   // it has started the server
	said    string // the latest reason for which it waits
}

func (t *task) runs() bool { return (t.stage == admitted || t.stage == serving) && !t.Done }

// endsJob reports whether the task's launcher ends or restarts the job because of it, or has begun to.
func (t *task) endsJob() bool { return t.FailFast && (t.Failed || t.Stopping) }

// round is the tasks of a job that meet the same tasks on its other hosts. A script that calls goosefs run several times has several.
type round struct {
	ranks   map[string]bool // whose programs have been let start
	slots   map[int]bool
	arrived chan int // see [Options.Slots]
	met     bool     // the other hosts have answered, or need not
}

func newRound(size int) *round {
	return &round{ranks: map[string]bool{}, slots: map[int]bool{}, arrived: make(chan int, size), met: size == 1}
}

// state is all that decides which tasks come and go.
type state struct {
	founder Request
	tasks   []*task
	rounds  map[string]*round // by job, the latest

	offer     *Offer // nil until the cache is ready
	spans     bool   // the cache has other hosts
	closed    bool   // the server is about to end
	failing   bool   // a task of the founder has failed, and its launcher ends the job
	othersRun bool   // programs on other hosts go on, without a signal to stop
	lingers   bool   // it has let its last task go, and stays for the other hosts
}

func (s *state) any(is func(*task) bool) bool { return slices.ContainsFunc(s.tasks, is) }

func (s *state) ofFounder(t *task) bool { return t.Job == s.founder.Job }

// repeats reports whether a task is the next run of one that has ended.
func (s *state) repeats(t *task) bool {
	r := s.rounds[t.Job]
	return r != nil && t.Job != "" && r.ranks[t.Rank] && !s.any(func(other *task) bool { return other.round == r && other.Rank == t.Rank && other.runs() })
}

// serverEnds is the reason of a task that waits for nothing but the next server.
const serverEnds = "waiting until an earlier run has ended and stored its changes"

// admission decides about a task that waits. It gets in if both results are empty.
//
// The next run of a rank stays out of a cache with other hosts. Those may have let all their tasks end, and would wait for this host's
// programs while these wait for theirs.
func (s *state) admission(t *task, place string) (wait, refusal string) {
	differs := differences(s.founder.Ask, t.Ask)
	founderIsHere := s.any(func(other *task) bool { return s.ofFounder(other) && other.stage != waiting })
	switch {
	case s.closed || s.lingers:
		return serverEnds, ""
	case s.ofFounder(t) && s.repeats(t) && (s.spans || differs != "" && founderIsHere):
		return "waiting until the job's earlier goosefs run has ended in all its tasks", ""
	case differs != "":
		return "", fmt.Sprintf("%s is in use by another goosefs run, which differs in its %s. Choose another mount point, or start again when "+
			"that run has ended", place, differs)
	}
	return "", ""
}

// differences names the entries in which two requests differ.
func differences(a, b map[string]string) string {
	both := map[string]string{}
	maps.Copy(both, a)
	maps.Copy(both, b)
	maps.DeleteFunc(both, func(name, _ string) bool { return a[name] == b[name] })
	return strings.Join(slices.Sorted(maps.Keys(both)), ", ")
}

// keeper returns the task that has to stay although its program has ended, or nil. The others may leave at once: their launcher should learn
// of a failure, and their job should give its processors back. reason is empty if it stays only for the end of the server.
func (s *state) keeper() (keep *task, reason string) {
	var last, lastOfFounder *task
	for _, t := range s.tasks {
		if t.stage == serving && t.Done {
			if last = t; s.ofFounder(t) {
				lastOfFounder = t
			}
		}
	}
	switch {
	case last == nil:
		return nil, ""
	case !s.any((*task).runs):
		if keep = cmp.Or(lastOfFounder, last); s.othersRun && keep.endsJob() {
			return nil, "" // the other hosts would never end
		}
		return keep, ""
	case s.founder.Job == "" || s.any(func(t *task) bool { return t.runs() && s.ofFounder(t) }):
		return nil, ""
	case s.offer.Handover != nil && !s.any(func(t *task) bool { return t.runs() && t.Cache != s.founder.Cache }): // a job's TMPDIR ends with it
		return nil, ""
	}
	return lastOfFounder, "the program has ended, but other jobs use the cache that this one has started, and cannot take it over. " +
		"This task stays until they end; a mount point for each job avoids that"
}

const (
	// lateWithin is how long a task looks for other hosts if its job has had a run here without it. Those have probably ended.
	lateWithin  = 3 * time.Second
	historyKept = 24 * time.Hour
)

// History is a folder of this host that notes which tasks of which jobs have run. The hosts of a job need not run goosefs equally often, and
// a task may come after its job's cache has ended. Once the hosts have met, the absence of some is therefore no error.
type History string

func (h History) files(r Request) (job, rank string) {
	name := r.Job + "\x00" + r.Topic
	return filepath.Join(string(h), digest(name)), filepath.Join(string(h), digest(name+"\x00"+r.Rank))
}

// Adjust returns the request of a task in the light of its job's earlier runs.
func (h History) Adjust(r Request) Request {
	job, rank := h.files(r)
	if _, err := os.Stat(job); err != nil {
		return r
	}
	if _, err := os.Stat(rank); err != nil {
		r.Timeout = min(r.Timeout, lateWithin)
	}
	r.Optional = true
	return r
}

// Note records a task whose program starts, and forgets old ones. If that fails, later runs of the job need all its hosts.
func (h History) Note(r Request) {
	if !r.Unique || r.Size == 1 || os.MkdirAll(filepath.Dir(string(h)), 0o700) != nil || wire.PrivateFolder(string(h)) != nil {
		return
	}
	entries, _ := os.ReadDir(string(h))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Size() == 0 && len(e.Name()) == len(digest("")) && time.Since(info.ModTime()) > historyKept {
			os.Remove(filepath.Join(string(h), e.Name()))
		}
	}
	job, rank := h.files(r)
	os.WriteFile(job, nil, 0o600)
	os.WriteFile(rank, nil, 0o600)
}
