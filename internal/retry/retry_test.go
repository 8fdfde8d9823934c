package retry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	b := Backoff{First: 3, Most: 20}
	for range 2 {
		for i, want := range []time.Duration{3, 6, 12, 20, 20} {
			if got := b.Next(); got != want {
				t.Errorf("pause %d is %v, want %v", i, got, want)
			}
		}
		b.Reset()
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		b, began := Backoff{First: time.Second, Most: time.Minute}, time.Now()
		if ok := b.Wait(ctx); !ok || time.Since(began) != time.Second {
			t.Errorf("the first wait returned %t after %v", ok, time.Since(began))
		}
		if ok := b.Wait(ctx); ok || time.Since(began) != 2*time.Second {
			t.Errorf("the second wait returned %t after %v", ok, time.Since(began))
		}
	})
}
