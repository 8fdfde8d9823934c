package sessions

import "time"

const (
	minDelay    = 250 * time.Millisecond // a shorter wait is the normal cost of sharing
	delayWindow = 25 * time.Second       // a delay is recent for one or two of these
	warnEvery   = time.Minute
)

// delays is the time for which changes of other clients have waited for one mount. Waits that overlap count once.
type delays struct {
	total             time.Duration
	current, previous time.Duration // in the window that began at began, and in the one before it
	began             time.Time
	counted           time.Time // the end of the last wait
	warned            time.Time
}

// advance begins a new window if the current one is over.
func (d *delays) advance(now time.Time) {
	switch age := now.Sub(d.began); {
	case age >= 2*delayWindow:
		d.previous, d.current, d.began = 0, 0, now
	case age >= delayWindow:
		d.previous, d.current, d.began = d.current, 0, d.began.Add(delayWindow)
	}
}

func (d *delays) add(began, now time.Time) {
	d.advance(now)
	wait := min(now.Sub(began), now.Sub(d.counted))
	d.total, d.current, d.counted = d.total+wait, d.current+wait, now
}

func (d *delays) recent(now time.Time) time.Duration {
	d.advance(now)
	return d.previous + d.current
}

// recordDelayLocked is called when a wait for a session ends. The wait for one that has yet to find this leader is not its fault.
func (t *Table) recordDelayLocked(s *session, began time.Time) {
	now := time.Now()
	if now.Sub(began) < minDelay || s.open == nil {
		return
	}
	s.delays.add(began, now)
	if now.Sub(s.delays.warned) >= warnEvery {
		s.delays.warned = now
		t.log.Warn("a mount delays the changes of other clients", "host", s.about.host, "point", s.about.point,
			"waited", now.Sub(began).Round(time.Millisecond), "connected", s.stream != nil)
	}
}
