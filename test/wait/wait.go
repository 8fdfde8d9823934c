// Package wait lets tests wait for conditions instead of sleeping.
//
// Its deadline only turns a hang into a failure, so it is far longer than anything should take on a busy machine. Inside a bubble of
// testing/synctest, the functions wait in simulated time.
package wait

import (
	"testing"
	"time"
)

// Limit is how long a test waits for something that must happen.
const Limit = time.Minute

// Polling starts fast and slows down, so that a short wait adds little delay and a long one uses little processor time.
const (
	minPause = time.Millisecond
	maxPause = 50 * time.Millisecond
)

// For polls the condition and reports whether it became true within the limit. It checks once more after the limit has passed.
func For(limit time.Duration, condition func() bool) bool {
	start := time.Now()
	for {
		elapsed := time.Since(start)
		if condition() {
			return true
		}
		if elapsed >= limit {
			return false
		}
		time.Sleep(min(max(elapsed/8, minPause), maxPause))
	}
}

// Until returns when the condition is true, and fails the test after [Limit]. what describes the condition.
func Until(t testing.TB, what string, condition func() bool) {
	t.Helper()
	if !For(Limit, condition) {
		t.Fatalf("timed out after %s waiting until: %s", Limit, what)
	}
}

// NoError returns when try succeeds, and fails the test with the last error after [Limit].
func NoError(t testing.TB, what string, try func() error) {
	t.Helper()
	var err error
	succeeded := For(Limit, func() bool {
		err = try()
		return err == nil
	})
	if !succeeded {
		t.Fatalf("timed out after %s waiting until: %s: %v", Limit, what, err)
	}
}

// Receive returns the next value of the channel, and fails the test after [Limit].
func Receive[T any](t testing.TB, what string, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(Limit):
		t.Fatalf("timed out after %s waiting until: %s", Limit, what)
	}
	return value
}
