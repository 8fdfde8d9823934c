package master_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/roles/master"
	"goosefs/test/wait"
)

// A recovery that cannot be noted does not begin, and a damaged note starts no master.
func TestRecoverOnBadDisk(t *testing.T) {
	t.Parallel()
	q, f := three(t)
	q.stop(0)
	q.stop(2)
	order := filepath.Join(q.folder(1), "journal", "RECOVER")
	must(t, os.Mkdir(order+".tmp", 0o700))
	wait.Until(t, "the order cannot be written", func() bool {
		_, err := f.Recover(t.Context(), address(1), true)
		return errors.Is(err, syscall.EISDIR)
	})
	must(t, errors.Join(q.running[1].Err(), os.Remove(order+".tmp")))
	_, err := f.Recover(t.Context(), address(1), true)
	must(t, err)
	wait.Until(t, "it wants to start again", func() bool { return errors.Is(q.running[1].Err(), master.ErrRestart) })
	q.stop(1)

	text, err := os.ReadFile(order)
	must(t, errors.Join(err, os.WriteFile(order, text[:len(text)/2], 0o600)))
	q.refused(1, nil, syscall.EBADMSG, "RECOVER is damaged", 0, 1, 2)
	for range 2 { // the second time as after a crash just before the order is removed
		must(t, os.WriteFile(order, text, 0o600))
		q.start(1, nil, 0, 1, 2)
		q.awaitVoters(f, 1)
		q.stop(1)
	}
}
