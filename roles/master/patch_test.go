package master

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"goosefs/roles/master/core"
)

func TestCutIsUnansweredUntilItsCallEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cuts core.UnansweredCuts
		call, answer := context.WithCancel(t.Context())
		cuts.Add(call, 7, 1)
		cuts.Add(call, 8, 2)
		if ids := cuts.Of(1); !slices.Equal(ids, []int64{7}) {
			t.Errorf("during the call: %v", ids)
		}
		answer()
		if synctest.Wait(); len(cuts.Of(1)) > 0 {
			t.Errorf("after the call: %v", cuts.Of(1))
		}
	})
}
