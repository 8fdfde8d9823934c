package plan

import (
	"maps"
	"slices"
)

// Sets are how many masters and workers run now, by the sizes of their sets; 0: none do yet.
type Sets struct{ Masters, Workers int }

// A Member is a master that takes part in the journal.
type Member struct {
	Number int // of its pod
	Leads  bool
}

// MasterStep is what to do next about the number of masters.
type MasterStep struct {
	Size                int // of their set
	Add, Remove, Depose int // pod to take into the journal or out of it, or whose leadership another one takes over first; -1: none
}

// NextMasters decides how many masters run now, on the way to as many as are wanted. Nobody knows the members while none leads. New
// ones start first and join then; old ones leave first and stop then.
func NextMasters(wanted, running int, members []Member) MasterStep {
	step := MasterStep{Size: max(wanted, running), Add: -1, Remove: -1, Depose: -1}
	if running == 0 || len(members) == 0 {
		return step
	}
	last := slices.MaxFunc(members, func(a, b Member) int { return a.Number - b.Number })
	if last.Number >= wanted {
		if last.Leads {
			step.Depose = last.Number
		} else {
			step.Remove = last.Number
		}
		return step
	}
	if running > wanted {
		step.Size = wanted
		return step
	}
	for i := range running {
		if !slices.ContainsFunc(members, func(m Member) bool { return m.Number == i }) {
			step.Add = i
			break
		}
	}
	return step
}

// A Leaver is how far a worker is that may have to leave.
type Leaver struct {
	Lives  bool // it reports to the masters
	Leaves bool // it was told to leave
	Left   bool // it may be stopped
}

// WorkerStep is what to do next about the number of workers.
type WorkerStep struct {
	Size          int   // of their set
	Dismiss, Keep []int // pods to be told to leave, or to stay after all
}

// NextWorkers decides how many workers run now. Those that are too many hand on first what only they have. One that does not live can
// hand on nothing.
func NextWorkers(wanted, running int, workers map[int]Leaver) WorkerStep {
	step := WorkerStep{Size: max(wanted, running)}
	busy := false
	for i := range running {
		w := workers[i]
		switch {
		case i < wanted && w.Leaves:
			step.Keep = append(step.Keep, i)
		case i < wanted || !w.Lives || w.Left:
		case !w.Leaves:
			step.Dismiss, busy = append(step.Dismiss, i), true
		default:
			busy = true
		}
	}
	if !busy {
		step.Size = wanted
	}
	return step
}

// WithoutZeroReplicas returns the spec of a GooseFSRuntime without replicas: 0, and reports whether it had that. Only the operator can
// bring workers back, so manifests refuse it.
func WithoutZeroReplicas(spec any) (rest any, zero bool) {
	fields, _ := spec.(map[string]any)
	if fields["replicas"] != int64(0) {
		return spec, false
	}
	fields = maps.Clone(fields)
	delete(fields, "replicas")
	return fields, true
}
