package writeback

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// try is one attempt at a record, or at several removals.
type try struct {
	*stores
	log    *Log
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
	if t.stores.ctx.Err() != nil {
		return metastore.Step{} // the next leader goes on with it
	}
	t.log.mu.Lock()
	t.log.mu.refusals[k.Seq] = refusal{err: k.err, at: time.Now()}
	t.log.mu.Unlock()
	partly := k.Kind == metastore.RemoveTree && (k.asked || k.unsure)
	unknown := k.verdict != conflict && k.unsure || k.asked && (k.verdict == passing || k.verdict == later && !partly)
	return metastore.Step{Kind: metastore.Drop, Stale: k.verdict == conflict || partly, Unsure: unknown}
}

// advance tells the log of steps, together with those of other tries.
func (t *try) advance(list ...metastore.Step) error {
	if len(list) == 0 {
		return nil
	}
	return t.log.journal.propose(&steps{list: list, awaited: t.awaited})
}

// confirmedFor is how long the word of a quorum holds. It is far less than an election takes.
const confirmedFor = 100 * time.Millisecond

// confirm is called right before a request that changes the store. The log cannot undo that.
func (t *try) confirm(tasks ...*task) error {
	err := context.Cause(t.ctx)
	if err == nil {
		err = t.askQuorum()
	}
	if err == nil {
		err = stopped(t.mountOf(t.mount.ID))
	}
	if err != nil {
		return judged{err, later}
	}
	for _, k := range tasks {
		k.asked, k.askedAt = true, time.Now()
	}
	return nil
}

// guard is the [ufs.WithGuard] of a try. It ends the try of a master that was paused or held up since confirm, and leads no more.
func (t *try) guard() {
	if at := t.confirmed.Load(); at != nil && time.Since(*at) < confirmedFor {
		return
	}
	if err := t.askQuorum(); err != nil {
		t.cancel(err)
	}
}

func (t *try) askQuorum() error {
	asked := time.Now()
	err := t.Leader.Confirm(t.ctx)
	if err == nil {
		t.confirmed.Store(&asked)
	}
	return err
}

// A request that fails without a clear answer may have had its effect. That of a held record is not repeated, because its caller may
// be told that it has failed. The store is asked what it has instead, and the namespace follows that. Until the store tells, nothing else
// changes those names: it would rely on a version that may be gone, and take our own work for another program's.

// How long a call waits for a doubted record.
const (
	doubtWait      = 5 * time.Second // if it waits for the store anyway. It also ends when the store has failed to tell
	doubtWaitAsync = admitLimit
)

// findOut is nil if the store has followed a doubted record, and ENOENT if it has not.
func (t *try) findOut(s store, k *task) error {
	var info ufs.Info
	var err error
	if late, able := s.plain.(ufs.LateLister); able && k.Dir { // a lookup finds a directory by a listing
		late.Recheck(k.Name + "/")
	}
	switch {
	case k.Kind == metastore.Put:
		info, err = s.Landed(t.ctx, t.draft(k), k.Receipt)
	case k.Kind == metastore.Move && !k.Dir:
		info, err = s.Moved(t.ctx, k.Name, ufs.Version(k.Source.Version))
		k.settled.Copied = s.Copies()
	case k.Kind == metastore.Move:
		if err = wantGone(t.ctx, s.plain, k.From); err == nil {
			err = wantDir(t.ctx, s.plain, k.Name)
		}
	case k.Kind == metastore.Mkdir:
		err = wantDir(t.ctx, s.plain, k.Name)
	default:
		err = wantGone(t.ctx, s.plain, k.Name)
	}
	k.settled.Version, k.settled.Weak = string(info.Version), info.Weak
	return err
}

// wantDir is ENOENT unless the store has a directory of that name.
func wantDir(ctx context.Context, u ufs.UFS, name string) error {
	info, err := u.Stat(ctx, name)
	if err == nil && !info.Dir {
		return syscall.ENOENT
	}
	return err
}

// wantGone is EEXIST if the store has something of that name.
func wantGone(ctx context.Context, u ufs.UFS, name string) error {
	switch _, err := u.Stat(ctx, name); ufs.Errno(err) {
	case 0:
		return syscall.EEXIST
	case syscall.ENOENT, syscall.ENOTDIR:
		return nil
	default:
		return err
	}
}

// concludeDoubt decides what the log is told of a doubted task. A store that refuses to tell will not do so later.
func (t *try) concludeDoubt(k *task) metastore.Step {
	path := t.pathOf(k.Record)
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	if k.err == nil {
		if delete(t.log.mu.refusals, k.Seq); k.Kind == metastore.Put {
			t.log.mu.landed[k.File] = time.Now()
		}
		k.settled.Kind = metastore.Settle
		return k.settled
	}
	k.verdict = judge(k.Record, k.err)
	if t.ctx.Err() != nil || k.verdict == later || k.verdict == passing && (ufs.Retryable(k.err) || ufs.Errno(k.err) != syscall.ENOENT) {
		return metastore.Step{}
	}
	why := refusal{err: t.log.mu.refusals[k.Seq].err, at: time.Now()}
	if why.err == nil { // another leader had the reason
		why.err = errorf(path, syscall.EIO, "the under file system has failed to change %s; nothing has changed", path)
	}
	t.log.mu.refusals[k.Seq], k.err = why, nil
	return metastore.Step{Kind: metastore.Drop, Stale: k.Kind == metastore.RemoveTree || k.Kind == metastore.Put || k.Kind == metastore.Mkdir}
}

// LandedLate says whether a file has just been completed by a doubted record. Its writer may have been told that this has failed.
func (l *Log) LandedLate(file int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, landed := l.mu.landed[file]
	return landed
}

// AwaitHeld returns when a record no longer holds a command. It fails with EIO if that stays doubted.
func (l *Log) AwaitHeld(ctx context.Context, held *metastore.HeldError) error {
	if r, _ := l.Store.Record(held.Seq); r != nil && r.Binding == metastore.Pinned {
		return l.recall(ctx, r)
	}
	var doubted, urged time.Time
	return l.until(ctx, func(since uint64) (bool, error) {
		r, _ := l.Store.Record(held.Seq)
		if r == nil || r.Held == "" || !r.Doubted {
			return r == nil || r.Held == "", nil
		}
		if doubted.IsZero() {
			doubted = time.Now()
		}
		e, waited := l.mu.entry(r), time.Since(doubted)
		if err := stopped(l.mountOf(r.Mount)); err != nil {
			return false, err
		}
		if waited > doubtWaitAsync || held.Wait && (waited > doubtWait || e.askedAt > since) {
			return false, l.errDoubtedLocked(r, e)
		}
		if e.try == nil && !e.urgent && time.Since(urged) >= l.Retry {
			e.urgent, e.next, urged = true, time.Time{}, time.Now()
			l.mu.again = append(l.mu.again, r.Seq)
			l.wake()
		}
		return false, nil
	})
}

func (l *Log) errDoubtedLocked(r *metastore.Record, e *entry) error {
	path, why := l.pathOf(r), l.mu.refusals[r.Seq].err
	if why == nil {
		why = e.failure
	}
	if why == nil {
		why = syscall.ETIMEDOUT
	}
	return errorf(path, syscall.EIO, "%v; it is not known whether the under file system has changed %s, and that name cannot be changed until it answers", why, path)
}

// outage is the time for which the tries of a mount have found its store out of reach.
type outage struct{ first, last time.Time }

// extend notes such a try, and returns how long the outage has lasted. One that no try has seen for long is another.
func (o *outage) extend(now time.Time) time.Duration {
	if now.Sub(o.last) > 2*mostPause {
		o.first = now
	}
	o.last = now
	return now.Sub(o.first)
}

// patienceFor decides how long a try waits for the store. A held record gets one try, so that waits out an outage. Any other fails
// soon, which shows the cause in reports, and the log repeats it. So does a copy, whose caller has another way.
func patienceFor(records []*metastore.Record, outageWait time.Duration) link.Patience {
	if !slices.ContainsFunc(records, func(r *metastore.Record) bool { return r.Held != "" && !r.Doubted && !r.IsCopy() }) {
		return link.Patience{}
	}
	return link.Patience{Deadline: outageWait, BriefChanges: records[0].Kind != metastore.Put && records[0].Kind != metastore.Mkdir}
}

// A store that hangs may carry a request out after its sender has given up. Many stores check no version when they delete, so a late
// removal would take the next file of that name. Therefore such a record ends only some time after the store has answered again.
const (
	hungAfter = 10 * time.Second // a request that fails later than this may still run
	lateLimit = 20 * time.Second // that it gets to end
)

// lateness is what a record knows of its requests that may still run.
type lateness struct {
	hung     bool
	answered time.Time // when the store first answered after that
}

// noteHang is called when a task has been concluded.
func (k *task) noteHang(now time.Time) {
	if k.asked && k.Destructive() && k.err != nil && k.verdict == passing && now.Sub(k.askedAt) >= hungAfter {
		k.late = lateness{hung: true}
	}
}

// outwaits puts a task off, and says so, if its step would end the record while an earlier request may still run.
func (k *task) outwaits(step metastore.Step, now time.Time) bool {
	if !k.late.hung || step.Kind == 0 || step.Unsure {
		return false
	}
	if k.late.answered.IsZero() {
		k.late.answered = now
	}
	if now.Sub(k.late.answered) >= lateLimit {
		return false
	}
	k.verdict, k.err = later, errorf(k.Name, syscall.EAGAIN, "the under file system may still be working on a request that it has not answered")
	return true
}
