package fuse

import (
	"context"
	"syscall"
	"testing"

	"goosefs/internal/client"
)

// A call that keeps missing what it means ends, and not with an error that says it is gone.
func TestCallByPathGivesUp(t *testing.T) {
	calls := 0
	err := (&view{}).byPaths(t.Context(), nil, func(context.Context, []string) error {
		calls++
		return client.ErrMoved
	})
	if err != syscall.EBUSY || calls != moveTries {
		t.Errorf("after %d calls: %v", calls, err)
	}
}
