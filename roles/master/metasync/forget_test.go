package metasync

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for scope, want := range map[UseScope]string{UseEntries: "[/a/b]", UseAncestors: "[/ /a /a/b]", UseTree: "[/a/b /a/b/c]"} {
			var u Uses
			kept := func() string {
				time.Sleep(minIdle)
				return fmt.Sprint(slices.DeleteFunc([]string{"/", "/a", "/a/b", "/a/b/c", "/a/bb"}, func(p string) bool { return u.idle(p, minIdle) }))
			}
			call, end := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, u.begin("/a/b"))
			if u.HoldUntil(call, "/a/b", scope); u.busy.Load() != nil {
				t.Error("the hold has not waited for the command under way")
			}
			u.HoldUntil(call, "/a/b", scope)
			if got := kept(); got != want {
				t.Errorf("scope %d keeps %s, want %s", scope, got, want)
			}
			if end(); kept() != "[]" || len(u.calls) > 0 {
				t.Errorf("scope %d outlives its call", scope)
			}
		}
	})
}
