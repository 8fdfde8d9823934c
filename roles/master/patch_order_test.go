package master

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

func TestCutIsUnansweredUntilItsCallEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cuts unansweredCuts
		call, answer := context.WithCancel(t.Context())
		cuts.add(call, 7, 1)
		cuts.add(call, 8, 2)
		if ids := cuts.of(1); !slices.Equal(ids, []int64{7}) {
			t.Errorf("during the call: %v", ids)
		}
		answer()
		if synctest.Wait(); len(cuts.of(1)) > 0 {
			t.Errorf("after the call: %v", cuts.of(1))
		}
	})
}
