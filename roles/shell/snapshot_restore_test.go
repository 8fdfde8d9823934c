package shell

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
)

func TestRollBackDeletesNothingUnchecked(t *testing.T) {
	failing := func(context.Context, string, []string) ([]string, string, error) { return nil, "", syscall.EIO }
	conflicts := checkExtra(t.Context(), snapshot{}, restorePlan{}, true, failing)
	if len(conflicts) != 1 || !errors.Is(conflicts[0], syscall.EIO) || !strings.Contains(conflicts[0].Error(), "nothing is deleted") {
		t.Error(conflicts)
	}
}
