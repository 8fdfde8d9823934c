package fuse

import (
	"testing"
	"time"
)

func TestPageChecksKeepTheirBudget(t *testing.T) {
	var c pageChecks
	now, checked := time.Now(), 0
	for range 10_000 { // opens of a file of 1 GB, within 10 s
		if now = now.Add(time.Millisecond); c.allowed(now) {
			c.charge(250_000, now)
			checked++
		}
	}
	if checked != 56 {
		t.Errorf("%d opens were checked, want 16 at once and 4 a second", checked)
	}
}
