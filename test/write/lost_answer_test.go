package write

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// The masters append a record, and their answer is lost. The record is there once, whether the same process tries again or the next one.
func TestAppendWithoutAnswer(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
	other := c.Client()
	for _, killed := range []bool{false, true} {
		path, dir, known := fmt.Sprint("/", killed), t.TempDir(), map[int64]bool{}
		must := func(_ int64, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(path, err)
			}
		}
		next := func() *draft.Files {
			files := draft.New(c.ClientOn(0, func(o *client.Config) { o.Network = c.Net.Host(path) }), draft.Options{})
			must(0, files.Resume(dir, known))
			return files
		}
		f, err := next().Create(t.Context(), path, 0o644)
		must(0, err)
		known[f.Number()] = true
		must(f.Append([]byte("one "), 1))
		must(0, f.Sync(t.Context(), path))

		must(f.Append([]byte("two "), 2))
		c.Net.Silence(rolestest.MasterName(0), path)
		waiting, giveUp := context.WithCancel(t.Context())
		failed := make(chan error)
		go func() { failed <- f.Sync(waiting, path) }()
		wait.Until(t, "the masters have the record", func() bool { return stat(t, other, path).Length == 8 })
		if giveUp(); <-failed == nil {
			t.Fatal("a sync without an answer has succeeded")
		}
		c.Net.Heal(rolestest.MasterName(0), path)
		theirs := draft.New(other, draft.Options{}).Open(stat(t, other, path))
		must(theirs.Append([]byte("theirs "), 1))
		must(0, theirs.Publish(t.Context(), path))
		theirs.Close()

		if killed {
			f = next().Number(f.Number())
		}
		must(f.Append([]byte("three"), 3))
		must(0, f.Publish(t.Context(), path))
		want := []byte("one two theirs three")
		same(t, other, path, want)
		if got := content(t, f); !bytes.Equal(got, want) {
			t.Errorf("%s: the writer reads %q", path, got)
		}
		f.Close()
		must(0, other.Flush(t.Context(), path, func(client.Backlog) {}))
		inFolder(t, c, path, want)
	}
}
