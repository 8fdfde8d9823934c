package object

import (
	"sync/atomic"
	"time"
)

// storeClock follows the store's clock by the Date of its answers. It runs up to a second late. The zero value is this host's clock.
type storeClock struct{ ahead atomic.Int64 }

func (c *storeClock) set(date time.Time) {
	if !date.IsZero() {
		c.ahead.Store(int64(time.Until(date)))
	}
}

// now returns seconds since 1970.
func (c *storeClock) now() int64 { return c.convert(time.Now()).Unix() }

// convert returns the store's time at an instant of this host's clock.
func (c *storeClock) convert(t time.Time) time.Time { return t.Add(time.Duration(c.ahead.Load())) }
