package draft

import (
	"testing"
	"time"

	"goosefs/internal/client"
)

// A write that was under way at a truncation comes before it. One that has given up waiting for it does not.
func TestWhatOvertakesATruncation(t *testing.T) {
	f := New(nil, Options{Dir: t.TempDir()}).Open(client.Info{ID: 1, Number: 1, Length: 100})
	if err := f.Truncate(0); err != nil {
		t.Fatal(err)
	}
	f.emptying.dueBy(time.Now().Add(time.Hour))
	f.Observe(client.Info{ID: 2, Number: 1, Revision: 1, Length: 110})
	f.emptying.dueBy(time.Now())
	if f.orderAgainst(f.latest()); f.emptying.overtaken {
		t.Error("a write has overtaken it while the others still waited")
	}
	f.Observe(client.Info{ID: 3, Number: 1, Revision: 2, Length: 120})
	if err := f.Sync(t.Context(), ""); err != errOvertaken {
		t.Errorf("after a later write: %v", err)
	}
}
