package writeback

import (
	"context"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// try is one attempt at a record, or at several removals.
type try struct {
	*Log
	mount  metastore.Mount
	tasks  []*task
	ctx    context.Context
	cancel context.CancelCauseFunc
	over   chan struct{}

	awaited bool // by a caller

	confirmed atomic.Pointer[time.Time] // when a quorum was last asked, and has said that this master leads

}

// task is one record in a try.
type task struct {
	*metastore.Record
	repeated bool // it was claimed before this try
	unsure   bool // an earlier try may have had its effect
	failures int  // so far
	restarts int  // uploads that were filled and then of no use
	filled   bool // this try has sent all bytes of an upload
	yielded  bool // see [entry]
	first    bool // the store has not been asked about it before

	upload  string    // that is to be canceled if the task fails
	parts   []string  // receipts of the hidden files that it consists of
	asked   bool      // the store was asked to change
	skipped bool      // it was not its turn after all
	askedAt time.Time // for the last time
	late    lateness
	settled metastore.Step
	err     error
	verdict verdict
	outage  bool // err says that the store is out of reach
}

func (t *try) run() {
	tasks := t.claim()
	if len(tasks) > 0 {
		if err := t.use(t.mount, func(s store) error { t.perform(s, tasks); return nil }); err != nil {
			for _, k := range tasks {
				k.err = judged{err, passing}
			}
		}
	}
	var list []metastore.Step
	for _, k := range t.tasks {
		step, now := t.conclude(k), time.Now()
		if k.noteHang(now); step.Kind != 0 && !k.outwaits(step, now) {
			step.Seq, step.Token = k.Seq, k.Token
			list = append(list, step)
		}
	}
	if err := t.advance(list...); err != nil {
		for _, k := range t.tasks {
			k.err, k.verdict = err, later
		}
	}
}

// claim returns the tasks that may be performed, each with its record as it is now.
func (t *try) claim() (claimed []*task) {
	var list []metastore.Step
	for _, k := range t.tasks {
		if k.err == nil && !k.repeated {
			list = append(list, t.Store.ClaimStep(k.Seq, fmt.Sprintf("%s-%x", t.Cluster, k.Seq)))
		}
	}
	err := t.advance(list...)
	for _, k := range t.tasks {
		switch r, _ := t.Store.Record(k.Seq); {
		case err != nil:
			k.err = judged{err, later}
		case r == nil || k.err == nil && (!r.Claimed() || !r.Tried):
			k.skipped = true
		case k.err == nil && !k.unsure && !r.Doubted && !t.secure(r): // a merge just before the claim has made it replace an open file
			k.skipped = true
		case k.err == nil && len(t.tasks) > 1 && laneOf(r) != laneOf(k.Record): // or a removal has become a put, which gets a try of its own
			k.skipped = true
		case k.err == nil:
			k.Record, k.upload = r, r.Upload
			claimed = append(claimed, k)
		default:
			k.Record, k.upload = r, r.Upload
		}
	}
	return claimed
}

func (t *try) secure(r *metastore.Record) bool {
	if t.Secure == nil {
		return true
	}
	secure, _ := t.Secure(r) // the schedule asks again, and tells why not
	return secure
}

// refusalsToPark is how often in a row a store has to refuse a record. Credentials that are just being renewed look the same.
const refusalsToPark = 2

// conclude decides what the log is told of a task.
func (t *try) conclude(k *task) metastore.Step {
	switch {
	case k.skipped:
		return metastore.Step{}
	case k.Doubted:
		return t.concludeDoubt(k)
	case k.err == nil && k.settled.Kind == 0:
		k.settled.Kind = metastore.Settle
		fallthrough
	case k.err == nil:
		if k.Copies && !k.Copied || k.Kind == metastore.RemoveTree || k.Copied {
			t.Logger.Info("an under file system has followed a change of a directory", "mount", t.mount.Path, "name", k.Name, "from", k.From)
		}
		return k.settled
	}
	path := t.pathOf(k.Record)
	if k.verdict = judge(k.Record, k.err); t.ctx.Err() != nil {
		k.err, k.verdict = context.Cause(t.ctx), later
	}
	if k.verdict == superseded {
		if t.cancelUpload(k) {
			return metastore.Step{Kind: metastore.Abandon}
		}
		k.verdict = later
	}
	k.outage = ufs.Retryable(k.err) && ufs.Errno(k.err) != syscall.EACCES
	k.err = forCallers(k.Record, path, k.err)
	if k.Held != "" {
		return t.refuse(k)
	}
	step := parking(k)
	switch {
	case k.verdict == later:
	case step.Kind == 0:
		t.Logger.Warn("cannot persist a change; will retry", "kind", kindName(k.Record), "path", path, "tries", k.failures+1, "reason", k.err)
	case step.Park != k.Park:
		t.Logger.Warn("cannot persist a change; it is parked", "kind", kindName(k.Record), "path", path, "parked", step.Park.String(), "reason", k.err)
	}
	if step.Kind != 0 && !t.cancelUpload(k) {
		step.Unsure = true
	}
	return step
}

// parking decides whether a task that failed is parked.
func parking(k *task) metastore.Step {
	step := metastore.Step{Kind: metastore.Stall, Reason: k.err.Error(), Copied: !k.first || k.asked}
	switch {
	case !k.IsChange():
		return metastore.Step{}
	case k.verdict == conflict:
		step.Park = metastore.Conflict
	case k.verdict == lost:
		step.Park = metastore.BytesLost
	case k.verdict == unverified:
		step.Park = metastore.Restored
	case k.verdict == refused && (k.failures+1 >= refusalsToPark || k.Park != metastore.NotParked):
		step.Park, step.Unsure = metastore.Refused, k.unsure && !k.Copies
	default:
		return metastore.Step{}
	}
	return step
}

// refuse drops a held record that failed, or has it doubted, and keeps the reason for its caller.
func (t *try) refuse(k *task) metastore.Step {
	if t.Log.ctx.Err() != nil {
		return metastore.Step{} // the next leader goes on with it
	}
	t.mu.Lock()
	t.mu.refusals[k.Seq] = refusal{err: k.err, at: time.Now()}
	t.mu.Unlock()
	partly := k.Kind == metastore.RemoveTree && (k.asked || k.unsure)
	unknown := k.verdict != conflict && k.unsure || k.asked && (k.verdict == passing || k.verdict == later && !partly)
	return metastore.Step{Kind: metastore.Drop, Stale: k.verdict == conflict || partly, Unsure: unknown}
}

// advance tells the log of steps, together with those of other tries.
func (t *try) advance(list ...metastore.Step) error {
	if len(list) == 0 {
		return nil
	}
	return t.Log.propose(&steps{list: list, awaited: t.awaited})
}
