package shell

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestRollBackWithOlderMasters(t *testing.T) {
	older := func(context.Context, string, []string) ([]string, string, error) { return nil, "", syscall.ENOSYS }
	var one snapshot
	if conflicts := checkExtra(t.Context(), one, restorePlan{}, false, older); conflicts != nil {
		t.Errorf("a snapshot of the present: %v", conflicts)
	}
	one.Instant = time.Unix(1, 0)
	if conflicts := checkExtra(t.Context(), one, restorePlan{}, false, older); len(conflicts) != 1 || !strings.Contains(conflicts[0].Error(), "upgrade them") {
		t.Errorf("a snapshot of the past: %v", conflicts)
	}
}
