package object

import (
	"context"
	"errors"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// conditions makes an object only in place of the version that its writer names.
type conditions struct {
	*bucket
	lister *lister

	trust [requests][2]trust // in each request's condition: that a name is free, that it has a version
}

// A request that makes an object carries a condition: that the name is free, or that it has a certain ETag. Some stores refuse
// conditions, and some ignore them. So the name is looked at first, until the store has proved that it honors the condition: once
// for each mount, a request that has just succeeded is repeated with a condition that cannot hold. If the store takes it, it has
// written the same bytes again. A condition that the store may stop to honor is sent, but never tested nor relied on.
//
// A store may also fail a condition that holds. Some do so for every ETag, and the mount then stops to send ETags. Others do so for single
// keys, such as those with a delete marker. Only such a change goes without its condition.

// change is the making of one object in place of a known version.
type change struct {
	op, name string
	over     ufs.Version
	strict   bool // see [ufs.Draft.Strict]
	request  request
	testable bool // the request is cheap, and can be repeated
	tests    bool // it has the turn to test its condition
	inherits bool // send needs to know the object that it replaces

	// send makes the request once, and describes the object as far as the answer does. old is what it replaces, if that was looked at.
	send func(ctx context.Context, cond store.Condition, old *store.Object) (store.Object, error)
	// ours says whether an object under the name is the result of an earlier try.
	ours func(context.Context, store.Object) (bool, error)
	// possible, if not nil, says whether a request that failed its conditions could still succeed. The request has more of them.
	possible func(context.Context) error
}

// condition is what a request expects under its name.
type condition struct {
	taken bool
	etag  string
}

func conditionOf(v ufs.Version) condition {
	over, known := parsePin(v)
	return condition{taken: known, etag: over.etag}
}

// testable reports whether a test can prove that the store honors a condition.
func (cs *conditions) testable(r request, c condition) bool {
	return !(cs.opt.Forbids && cs.opt.ForbidLapses) && !cs.sendable(r, c).IsZero()
}

func (cs *conditions) trustIn(r request, c condition) *trust {
	if c.taken {
		return &cs.trust[r][1]
	}
	return &cs.trust[r][0]
}

// sendable returns a condition as the store gets it: zero if the store does not take it.
func (cs *conditions) sendable(r request, c condition) store.Condition {
	switch {
	case cs.trustIn(r, c).verdict() == refused:
	case !c.taken:
		return store.Condition{Absent: cs.opt.Forbids || cs.opt.Conditional}
	case cs.opt.Conditional:
		return store.Condition{ETag: c.etag}
	}
	return store.Condition{}
}

// attempts is what the tries of a change have found.
type attempts struct {
	want   condition
	doubt  bool            // the name must be looked at before the next request
	sent   store.Condition // of the request that succeeded; zero: none, or there was no such request
	old    *store.Object   // under the name, when it was last looked at; nil: nothing
	waived *condition      // that the store fails for this key although it holds; nil: none
	made   store.Object    // the result
}

// nextCondition is [conditions.sendable] for the next try of a change.
func (cs *conditions) nextCondition(ch change, a *attempts) store.Condition {
	if a.waived != nil && *a.waived == a.want {
		return store.Condition{}
	}
	return cs.sendable(ch.request, a.want)
}

// apply makes a change. EEXIST says that something else has the name.
func (cs *conditions) apply(ctx context.Context, ch change) (store.Object, error) {
	first := conditionOf(ch.over)
	if ch.testable && !ch.tests && cs.testable(ch.request, first) {
		if end := cs.trustIn(ch.request, first).volunteer(ctx, testPatience); end != nil {
			defer end()
			ch.tests = true
		}
	}
	a := &attempts{want: first, doubt: first.taken && ch.inherits}
	if err := cs.Link().Do(ctx, func(ctx context.Context) error { return cs.attempt(ctx, ch, a) }); err != nil {
		return store.Object{}, err
	}
	if ch.tests && !a.sent.IsZero() && a.want.taken == first.taken {
		cs.test(ctx, ch, a)
	}
	if a.made.ETag != "" {
		return a.made, nil
	}
	o, err := cs.head(ctx, ch.op, ch.name) // the answer did not tell the version
	ours := false
	if err == nil {
		ours, err = ch.ours(ctx, o)
	}
	if err == nil && !ours || ufs.Errno(err) == syscall.ENOENT {
		err = cs.unsettled(ch)
	}
	return o, err
}

// attempt sends the request of a change until it has succeeded, or an error comes that is not about its condition.
func (cs *conditions) attempt(ctx context.Context, ch change, a *attempts) error {
	var failure error // of the last request's condition
	unjust := 0       // how often a condition failed that seems to hold
	for range 6 {
		cs.writes.wait(ctx, ch.name) // before the comparison, which must be fresh
		if a.doubt || cs.trustIn(ch.request, a.want).verdict() != honored || cs.nextCondition(ch, a).IsZero() {
			sent := a.want
			if done, err := cs.compare(ctx, ch, a); done || err != nil {
				return err
			}
			if failure != nil && a.want == sent {
				if ch.possible != nil {
					if err := ch.possible(ctx); err != nil {
						return err
					}
				}
				if cs.nextCondition(ch, a).IsZero() || ufs.Errno(failure) == syscall.ENOENT && (!sent.taken || ch.request == completing) {
					return failure
				}
				unjust++
				if unjust == 2 {
					cs.waive(ch, a, failure)
				}
			}
		}
		cond := cs.nextCondition(ch, a)
		a.doubt = true
		failure = cs.once(ctx, ch.op, ch.name, func(ctx context.Context) (err error) {
			a.made, err = ch.send(ctx, cond, a.old)
			return err
		})
		cs.lister.noteWrite(ch.name, a.made.ETag, failure)
		switch errno := ufs.Errno(failure); {
		case failure == nil:
			a.sent = cond
			return nil
		case errno == syscall.EOPNOTSUPP && !cond.IsZero():
			cs.distrust(ch.request, a.want, failure)
			failure = nil
		case errno != syscall.ESTALE && errno != syscall.ENOENT:
			return failure
		}
	}
	return cs.unsettled(ch)
}

// waive gives up a condition that keeps failing although it holds.
func (cs *conditions) waive(ch change, a *attempts, why error) {
	a.waived = new(a.want)
	if a.want.taken && cs.trustIn(ch.request, a.want).verdict() != honored {
		cs.distrust(ch.request, a.want, why)
	}
}

func (cs *conditions) distrust(r request, c condition, why error) {
	cs.trustIn(r, c).learn(refused)
	cs.warn("the store does not take a condition of a write: objects are compared first", "bucket", cs.opt.Bucket, "err", why)
}

// compare looks at the name of a change, and finds the condition that holds now. done says that an earlier try has made the object.
func (cs *conditions) compare(ctx context.Context, ch change, a *attempts) (done bool, err error) {
	var o store.Object
	err = cs.once(ctx, ch.op, ch.name, func(ctx context.Context) (err error) {
		o, err = cs.store.Head(ctx, cs.key(ch.name), "")
		return err
	})
	if ufs.Errno(err) == syscall.ENOENT && ch.strict && ch.over != "" {
		return false, cs.failed(ch.op, ch.name, syscall.ESTALE, "another program has removed the object")
	} else if ufs.Errno(err) == syscall.ENOENT {
		a.want, a.old = condition{}, nil
		return false, nil
	} else if err != nil {
		return false, err
	}
	if done, err = ch.ours(ctx, o); done || err != nil {
		a.made = o
		cs.lister.noteOutcome(recentKey{key: cs.key(ch.name), presence: present, etag: o.ETag}, err)
		return done, err
	}
	if !cs.is(o, ch.over) {
		return false, cs.failed(ch.op, ch.name, syscall.EEXIST, "another program has written the object")
	}
	a.want, a.old = condition{taken: true, etag: o.ETag}, &o
	return false, nil
}

// test repeats the request of a change that has succeeded, with a condition that cannot hold.
func (cs *conditions) test(ctx context.Context, ch change, a *attempts) {
	again, err := cs.sendUnmet(ctx, ch, a, cs.opt.WriteInterval)
	if reason, ok := errors.AsType[*ufs.Reason](err); ok && reason.Busy && cs.opt.WriteInterval == 0 {
		again, err = cs.sendUnmet(ctx, ch, a, usualWriteInterval)
	}
	t := cs.trustIn(ch.request, a.want)
	defer t.countTest()
	switch {
	case err == nil:
		a.made = again
		t.learn(ignored)
		cs.warn("the store ignores a condition of a write: objects are compared first", "bucket", cs.opt.Bucket)
	case errors.Is(err, errNotTested):
	case ufs.Errno(err) == syscall.ESTALE:
		if ch.possible == nil || ch.possible(ctx) == nil {
			t.learn(honored)
		}
	case ufs.Retryable(err) || ctx.Err() != nil:
		a.made = store.Object{} // it may have been written again
	case ufs.Errno(err) != syscall.ENOENT:
		t.learn(ignored)
	}
}

var errNotTested = errors.New("the request was not repeated")

// sendUnmet is the request of a test. After a pause, it is sent only if no other program has written the name meanwhile.
func (cs *conditions) sendUnmet(ctx context.Context, ch change, a *attempts, pause time.Duration) (again store.Object, err error) {
	if pause > 0 {
		ufs.Sleep(ctx, pause)
		if ours, err := cs.compare(ctx, ch, &attempts{}); !ours || err != nil {
			return again, errNotTested
		}
	}
	err = cs.once(ctx, ch.op, ch.name, func(ctx context.Context) (err error) {
		cond := cs.sendable(ch.request, condition{taken: a.want.taken, etag: strings.Repeat("0", 32)})
		again, err = ch.send(ctx, cond, a.old)
		return err
	})
	cs.lister.noteWrite(ch.name, again.ETag, err)
	return again, err
}

// request is a kind of request that makes an object. A store may know conditions for one kind and not for the next.
type request int

const (
	putting request = iota
	copying
	completing
	requests
)

// verdict is what a store does with a condition.
type verdict int

const (
	untested verdict = iota
	honored
	ignored // it is sent all the same
	refused
)

// testPatience is how long a request waits for another one's test of a condition. Then it compares first.
const testPatience = time.Second

// trust is what a mount has learned about one condition of one kind of request.
type trust struct {
	mu struct {
		sync.Mutex
		verdict verdict
		tests   int
		testing chan struct{} // closed when the running test ends; nil: none runs
	}
}

func (t *trust) verdict() verdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.verdict
}

func (t *trust) learn(v verdict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.verdict = v
}

// mostTests is how many tests of a condition may end without a verdict. Then the mount compares first for good.
const mostTests = 3

// countTest is called after each test.
func (t *trust) countTest() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.tests++
	if t.mu.tests >= mostTests && t.mu.verdict == untested {
		t.mu.verdict = ignored
	}
}

// volunteer lets one caller at a time test an untested condition: it gets a function that ends its turn. The others wait for the
// verdict, which saves each of them a request, and get nil.
func (t *trust) volunteer(ctx context.Context, patience time.Duration) (end func()) {
	t.mu.Lock()
	running := t.mu.testing
	if t.mu.verdict == untested && running == nil {
		mine := make(chan struct{})
		t.mu.testing = mine
		end = func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.mu.testing = nil
			close(mine)
		}
	}
	t.mu.Unlock()
	if running != nil {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		select {
		case <-running:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return end
}
