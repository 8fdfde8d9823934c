package worker

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
)

func TestGrantsOutlastTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answer error
		g := newGrants(func(context.Context, *clusterpb.CheckFileRequest) error { return answer }, func() int { return 0 })
		g.withoutLeader = time.Hour
		allowed := func(file int64, write bool) bool {
			return g.allow(t.Context(), auth.Identity{User: "alice"}, file, write, nil) == nil
		}
		allowed(1, false)
		allowed(1, true)
		g.noteLeader(true, time.Now())
		answer = context.DeadlineExceeded
		time.Sleep(2 * auth.GrantLife)
		if !allowed(1, false) || allowed(1, true) || allowed(2, false) {
			t.Error("without a leader, exactly the earlier reads are to be allowed")
		}
		time.Sleep(time.Hour)
		if allowed(1, false) {
			t.Error("a permission outlasts its bound")
		}
		answer = syscall.EACCES
		g.noteLeader(true, time.Now())
		if allowed(1, false) {
			t.Error("the new leader's refusal does not count")
		}
	})
}
