package write

import (
	"os"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// The operator retries refused changes by itself. That must never decide a conflict.
func TestRetryRefusedLeavesConflicts(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	f := c.Client()
	put(t, f, "/f", []byte("ours"), client.CreateOptions{Type: client.MustCache})
	if err := os.WriteFile(c.Root+"/f", []byte("theirs"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := f.Persist(t.Context(), "/f"); err != nil {
		t.Fatal(err)
	}
	parked := func() bool {
		left, _ := f.Backlog(t.Context(), "/", 0)
		return left.Total().Parked == 1
	}
	wait.Until(t, "the file is parked", parked)
	count, err := f.RetryRefused(t.Context(), "/")
	if got, _ := os.ReadFile(c.Root + "/f"); count != 0 || err != nil || !parked() || string(got) != "theirs" {
		t.Errorf("%d retried, %v; the source has %q", count, err, got)
	}
}
