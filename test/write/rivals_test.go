package write

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// rivals has two hosts empty /f. The first has written a few bytes. The second has written and closed a longer version.
func rivals(t *testing.T, c *rolestest.Cluster, longer []byte) *draft.File {
	t.Helper()
	host := func() *draft.Files {
		return draft.New(c.Client(), draft.Options{Dir: t.TempDir(), Type: client.MustCache})
	}
	a, err := host().CreateAs(t.Context(), "/f", draft.NewFile{Mode: 0o644, Replace: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	b := host().Open(stat(t, c.Client(), "/f"))
	defer b.Close()
	emptied := b.Truncate(0)
	_, first := a.WriteAt([]byte("short"), 0)
	_, second := b.WriteAt(longer, 0)
	if err := errors.Join(emptied, first, second, b.Publish(t.Context(), "/f")); err != nil {
		t.Fatal(err)
	}
	return a
}

// A rewrite that cannot be compared with the longer one removes nothing. It is published when the other can be read again.
func TestRivalCannotBeRead(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: blockSize})
	longer := randomBytes(1, 100_000)
	a := rivals(t, c, longer)
	c.Isolate(rolestest.WorkerName(0))
	c.Isolate(rolestest.WorkerName(1))
	if err := a.Publish(t.Context(), "/f"); !errors.Is(err, syscall.EIO) {
		t.Fatalf("without the other's bytes: %v", err)
	}
	c.Join(rolestest.WorkerName(0))
	c.Join(rolestest.WorkerName(1))
	c.WaitForWorkers(2)
	same(t, c.Client(), "/f", longer)
	wait.Until(t, "the rewrite is published", func() bool { return a.Publish(t.Context(), "/f") == nil })
	same(t, c.Client(), "/f", []byte("short"))
}

// The close of a synced rewrite cuts off only the version that it knows.
func TestRivalIsChangedBeforeTheClose(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	longer := randomBytes(1, 100)
	a := rivals(t, c, longer)
	synced := a.Sync(t.Context(), "/f")
	third := draft.New(c.Client(), draft.Options{Dir: t.TempDir(), Type: client.MustCache}).Open(stat(t, c.Client(), "/f"))
	defer third.Close()
	_, appended := third.Append([]byte("record"), 0)
	if err := errors.Join(synced, appended, third.Publish(t.Context(), "/f"), a.Publish(t.Context(), "/f")); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/f", slices.Concat([]byte("short"), longer[5:], []byte("record")))
}

// If a mount cannot tell which close is the last, as for a program in a pod, the release ends a rewrite.
func TestReleaseEndsARewrite(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	a := rivals(t, c, []byte("a longer one"))
	if err := a.Flush(t.Context(), "/f", func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/f", []byte("shortger one"))
	if err := a.Release(t.Context(), "/f", func() {}); err != nil {
		t.Fatal(err)
	}
	same(t, c.Client(), "/f", []byte("short"))
}
