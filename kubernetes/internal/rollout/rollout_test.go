package rollout

import (
	"testing"
	"time"
)

func TestWait(t *testing.T) {
	var w Wait
	start := time.Now()
	for _, step := range []struct {
		at          time.Duration
		bytes       int64
		known, over bool
	}{
		{0, 5, true, false}, {Pause, 6, true, false}, {2 * Pause, 0, false, false}, {3 * Pause, 0, true, true},
		{4 * Pause, 1, true, false}, {LongestWait, 2, true, true},
	} {
		if w.Over(step.bytes, step.known, start.Add(step.at)) != step.over {
			t.Errorf("%+v", step)
		}
	}
	if !new(Wait).Over(0, true, start) {
		t.Error("the workers of a dataset that was never read wait")
	}
}
