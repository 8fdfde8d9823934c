package run

import (
	"fmt"
	"strconv"
)

// FORMERLY Package launcher reads from the variables of a launcher, such as srun, torchrun or mpirun, which job a task belongs to.

// maxHosts bounds what is allocated for the lists in a launcher's variables, and maxSlots the size of a job.
const (
	maxHosts = 1 << 16
	maxSlots = 1 << 20
)

// Placement is the position of a task in its job.
//
// A job has Size slots, which are hosts or ranks, whichever its launcher counts. The job is complete when each slot has a task. The host of
// slot 0 is its first.
type Placement struct {
	Launcher string // empty: none has started the task
	// Job is the same in all tasks, and in no other job that runs now. Processes that a job leaves behind may be killed when it ends.
	Job        string
	Size, Slot int
	Hosts      []string // by slot; nil: the launcher does not name them
	ByRank     bool     // the slots are ranks
	First      string   // an address of the first host; may be empty
	Rank       string   // tells a task's next run from that of another task on the host; may be empty

	Apart    string // why the hosts cannot find each other, although there may be several
	Unique   bool   // no later job has the same Job
	Optional bool   // the hosts often have no folder in common, so the job goes on without one
	FailFast bool   // the launcher ends or restarts all tasks when one fails
}

// Alone is the placement of a task that no launcher has started.
func Alone() Placement { return Placement{Size: 1} }

// OnOneHost returns the placement of a task that does not look for its job's other hosts.
func (p Placement) OnOneHost() Placement {
	p.Size, p.Slot, p.Hosts = 1, 0, nil
	return p
}

// Name returns what messages call a slot.
func (p Placement) Name(slot int) string {
	switch {
	case p.Hosts != nil:
		return p.Hosts[slot]
	case p.ByRank:
		return "rank " + strconv.Itoa(slot)
	}
	return "node " + strconv.Itoa(slot)
}

// DetectLauncher reads a placement from an environment.
func DetectLauncher(getenv func(string) string) (Placement, error) {
	v := &variables{getenv: getenv}
	for _, l := range table() {
		if !l.started(v) {
			continue
		}
		p := l.read(v)
		if v.err == nil && (p.Slot >= p.Size || p.Size > maxSlots) {
			v.err = fmt.Errorf("the variables of %s contradict each other: this is number %d of %d, counted from 0", l.name, p.Slot, p.Size)
		}
		if v.err != nil {
			return Placement{}, fmt.Errorf("%w; --standalone ignores the launcher", v.err)
		}
		if p.Launcher, p.Job = l.name, l.name+" "+p.Job; p.Size == 1 {
			p.Apart = ""
		} else if p.Apart != "" {
			p = p.OnOneHost()
		}
		return p, nil
	}
	p := Alone()
	if id := slurmJob(v); id != "" { // a batch script, or the shell of salloc
		p.Job = "Slurm " + id
	}
	return p, nil
}
