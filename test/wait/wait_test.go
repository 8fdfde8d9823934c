package wait_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/wait"
)

// recorder keeps the failure of a test instead of ending it.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestWait(t *testing.T) {
	const timeout = "timed out after 1m0s waiting until: it is ready"
	for name, c := range map[string]struct {
		wait    func(t testing.TB, ready time.Time)
		failure string
	}{
		"Until": {func(t testing.TB, ready time.Time) {
			wait.Until(t, "it is ready", func() bool { return !time.Now().Before(ready) })
		}, timeout},
		"NoError": {func(t testing.TB, ready time.Time) {
			wait.NoError(t, "it is ready", func() error {
				if time.Now().Before(ready) {
					return errors.New("too early")
				}
				return nil
			})
		}, timeout + ": too early"},
		"Receive": {func(t testing.TB, ready time.Time) {
			wait.Receive(t, "it is ready", time.After(time.Until(ready)))
		}, timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &recorder{TB: t}
				ready := time.Now().Add(wait.Limit - time.Second)
				c.wait(r, ready)
				if r.failure != "" || time.Now().Before(ready) {
					t.Errorf("within the limit: failure %q, %s early", r.failure, time.Until(ready))
				}
				c.wait(r, time.Now().Add(2*wait.Limit))
				if r.failure != c.failure {
					t.Errorf("after the limit: failure %q, want %q", r.failure, c.failure)
				}
			})
		})
	}
}

// A check that began before the deadline may have seen an old state, however long it took.
func TestSlowCheckIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := 0
		if !wait.For(time.Second, func() bool {
			checks++
			time.Sleep(time.Hour)
			return checks == 2
		}) {
			t.Errorf("gave up after %d checks", checks)
		}
	})
}
