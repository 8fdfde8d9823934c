package link

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"goosefs/ufs"
)

// servingFor is how long after an accepted request a refusal means "later", and not that the source is down.
const servingFor = 2 * time.Second

// call is the attempts at one thing. Its link's lock guards it.
type call struct {
	link     *Link
	outer    *call // of which this call is a part, perhaps over another link
	deadline time.Duration

	failures int           // since the last progress
	since    time.Time     // when the first of them was last heard from
	stalls   int           // in all
	silence  time.Duration // that ended the latest attempt
	paging   bool          // the present attempt has got a page, so it is not the source that keeps it
	refused  *throttle     // of the latest attempt, if that was demand and was throttled
	gaveUp   *Link         // over which a part has used up its attempts, so that the whole gets no more
}

func (l *Link) newCall(ctx context.Context) (context.Context, *call) {
	who := callerOf(ctx)
	who.call = &call{link: l, outer: who.call, deadline: who.Deadline}
	return who.into(ctx), who.call
}

// Do calls attempt until it succeeds, fails for good, or the caller's patience ends, and returns its last error. The attempt must be
// safe to repeat: a change needs a condition, or must check what became of the attempt before it.
func (l *Link) Do(ctx context.Context, attempt func(context.Context) error) error {
	ctx, c := l.newCall(ctx)
	return c.run(ctx, attempt)
}

// Progressed notes that the attempt which was given ctx has achieved something that the next one need not repeat. Its deadline begins anew.
func Progressed(ctx context.Context) {
	if c := callerOf(ctx).call; c != nil {
		c.progressed()
	}
}

func (c *call) progressed() {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	c.failures = 0
	c.link.recoverLocked(time.Now())
}

func (c *call) run(ctx context.Context, attempt func(context.Context) error) error {
	var own error // says more than the refusal of an attempt
	for {
		err := attempt(ctx)
		if own == nil || !errors.Is(err, errDown) {
			own = err
		}
		if !c.repeats(ctx, err) {
			return own
		}
	}
}

// repeats notes the end of an attempt. If another is due, it returns true after the pause.
func (c *call) repeats(ctx context.Context, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	pause, stuck, again := c.conclude(err)
	if end, limited := ctx.Deadline(); again && (!limited || time.Until(end) > pause) {
		return ufs.Sleep(ctx, pause)
	}
	if outer := c.outer; outer != nil && ufs.Retryable(err) {
		outer.link.mu.Lock()
		defer outer.link.mu.Unlock()
		outer.gaveUp, outer.silence = c.link, stuck
	}
	return false
}

func (c *call) conclude(err error) (pause, stuck time.Duration, again bool) {
	l := c.link
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	heard := now.Add(-c.silence)
	c.paging = false
	if c.gaveUp != l {
		l.noteLocked(now, heard, err)
	}
	if err == nil || c.gaveUp != nil {
		return 0, c.silence, false
	}
	if c.failures == 0 {
		c.since = heard
	}
	c.failures, c.silence = c.failures+1, 0
	s := setback{err: err, failures: c.failures, stuck: now.Sub(c.since), outage: l.health.outage(now), down: l.health.down(now), serving: now.Sub(l.served) < servingFor}
	pause, again = nextAttempt(s, c.deadline, l.options.Retry, rand.Float64())
	if again && ufs.Throttled(err) > 0 {
		l.paused = latest(l.paused, now.Add(pause))
	}
	if again && c.refused != nil && !s.down {
		c.refused.spare(c.failures, now.Add(min(pause, maxRest)))
	}
	c.refused = nil
	return pause, s.stuck, again
}

// Note takes in the result of an attempt that began at a time, and that was made outside of [Link.Do].
func (l *Link) Note(began time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteLocked(time.Now(), began, err)
}

func (l *Link) noteLocked(now, heard time.Time, err error) {
	switch verdictOf(err) {
	case answered:
		l.recoverLocked(now)
	case failed:
		if l.health.fail(now, latest(heard, l.served), err); l.health.failures == 1 {
			l.windows[down].throttle.mark(now)
			l.windows[up].throttle.mark(now)
		}
	}
}

// recoverLocked follows a sign of life. After an outage, the requests that it has swallowed get no more time than new ones.
func (l *Link) recoverLocked(now time.Time) {
	wasDown := l.health.down(now)
	if wasDown && l.health.outage(now) > throttledFor {
		l.windows[down].throttle.rewind(now)
		l.windows[up].throttle.rewind(now)
	}
	if l.health, l.served = (health{}), now; wasDown {
		for t := range l.running {
			t.stalls = 0
		}
		l.dispatchLocked(now)
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
