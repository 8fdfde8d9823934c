package master_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/host"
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

// The only master does not start with a damaged journal. It names a remedy, which keeps the namespace.
func TestSalvageOfTheOnlyMaster(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	q.start(0, nil, 0)
	f := q.client(0)
	must(t, f.Mkdir(t.Context(), "/before-the-damage", client.MkdirOptions{}))
	q.stop(0)
	journal := filepath.Join(q.folder(0), "journal")
	segments, err := host.FindIn(journal, "log-*/*.wal")
	must(t, err)
	b, err := os.ReadFile(segments[0])
	must(t, err)
	b[bytes.Index(b, []byte("before-the-damage"))] ^= 1
	must(t, os.WriteFile(segments[0], b, 0o600))
	order := filepath.Join(journal, "RECOVER")
	q.refused(0, nil, syscall.EIO, "If this is the only master, create the empty file "+order, 0)
	q.refused(0, func(o *master.Options) { o.SoleWorker = true }, syscall.EIO, "To go on, create the empty file "+order, 0)
	q.refused(0, nil, syscall.EIO, "Run: goosefs fsadmin journal rejoin", 0, 1, 2)
	must(t, os.WriteFile(order, nil, 0o600))
	q.refused(0, nil, syscall.EBADMSG, "RECOVER is damaged", 0, 1, 2)
	q.start(0, nil, 0)
	_, err = f.Stat(t.Context(), "/before-the-damage", client.StatOptions{})
	must(t, errors.Join(err, f.Mkdir(t.Context(), "/after", client.MkdirOptions{})))
	if _, err := os.Stat(order); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the order stays: %v", err)
	}
}
