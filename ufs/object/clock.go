package object

import (
	"net/http"
	"sync/atomic"
	"time"
)

// storeClock follows the store's clock by the Date of its answers. It runs up to a second late. The zero value is this host's clock.
type storeClock struct{ ahead atomic.Int64 }

func (c *storeClock) set(answer http.Header) {
	if date, err := http.ParseTime(answer.Get("Date")); err == nil {
		c.ahead.Store(int64(time.Until(date)))
	}
}

// now returns seconds since 1970.
func (c *storeClock) now() int64 { return time.Now().Add(time.Duration(c.ahead.Load())).Unix() }
