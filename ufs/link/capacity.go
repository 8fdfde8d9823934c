package link

import (
	"slices"
	"time"
)

const (
	tick        = 100 * time.Millisecond // of measurements and sweeps
	rateTicks   = 16                     // of which the best is the line's rate
	forgetAfter = time.Minute            // without traffic; the line may be another by then

	// Bytes a second.
	initialRate  = 2 << 20
	minRate      = 64 << 10
	crowdedSpeed = 1 << 20 // the least speed of a lone request that is concluded from requests that shared the line
)

// capacity estimates one direction of a line: its rate, and the delay and speed of a request that has it to itself.
//
// Load can only make a measurement worse, so each estimate is the best one measured. The rate is the best of the latest ticks in
// which the window was full: other ticks measure the callers, and can only raise it. A delay or speed that is too good by now shrinks
// the window to its minimum, where requests do not compete, and what is measured there replaces it.
type capacity struct {
	limit float64 // of the rate, by the user; 0: none

	rates [rateTicks]float64 // a ring
	at    int                // its latest entry
	best  float64            // its maximum; 0: nothing is known
	delay time.Duration      // until the first byte; 0: unknown
	speed float64            // bytes a second from then on; 0: unknown

	current sample
}

// sample is the measurements of one tick.
type sample struct {
	began     time.Time
	rate      float64
	shortfall float64 // of the tick before, which this one may make up for: TCP holds bytes back behind a lost packet
	full      bool    // a request had to wait for the window
	requests  int     // the most at once

	answers int
	delays  time.Duration
	bytes   int64 // of bodies that were under way
	waits   time.Duration
}

// rate returns the bytes a second that the line is known to carry.
func (c *capacity) rate() float64 {
	r := max(c.best, minRate)
	if c.best == 0 {
		r = initialRate
	}
	if r = max(r, c.current.rate-c.current.shortfall); c.limit > 0 {
		return min(r, c.limit)
	}
	return r
}

// alone returns the seconds that a request takes on an idle line.
func (c *capacity) alone(size float64) float64 {
	if c.speed == 0 {
		return c.delay.Seconds()
	}
	return c.delay.Seconds() + size/c.speed
}

// sampleAt returns the sample that takes a measurement, made while a number of requests ran.
func (c *capacity) sampleAt(now time.Time, requests int) *sample {
	if now.Sub(c.current.began) >= tick {
		last := c.current
		c.conclude(last)
		if c.current = (sample{began: now}); last.full {
			c.current.shortfall = min(c.best, max(0, c.best-last.rate+last.shortfall/2))
		}
	}
	c.current.requests = max(c.current.requests, requests)
	return &c.current
}

// expire forgets a line that has been idle for long.
func (c *capacity) expire(now time.Time) {
	if now.Sub(c.current.began) > forgetAfter {
		*c = capacity{limit: c.limit}
	}
}

func (c *capacity) conclude(s sample) {
	if c.best == 0 {
		c.rates[c.at] = initialRate
	}
	if s.full && s.rate > 0 {
		c.at = (c.at + 1) % rateTicks
		c.rates[c.at] = 0
	}
	c.rates[c.at] = max(c.rates[c.at], min(s.rate, c.best), s.rate-s.shortfall)
	c.best = slices.Max(c.rates[:])

	if s.answers > 0 {
		if delay := s.delays / time.Duration(s.answers); s.full && s.requests <= 2*minShort || c.delay == 0 || delay < c.delay {
			c.delay = delay
		}
	}
	if s.waits > 0 {
		switch speed := float64(s.bytes) / s.waits.Seconds(); {
		case s.full && s.requests <= minRequests+1: // one of demand may be beside them
			c.speed = speed
		case c.speed == 0:
			c.speed = max(speed, crowdedSpeed)
		default:
			c.speed = max(speed, c.speed)
		}
	}
}
