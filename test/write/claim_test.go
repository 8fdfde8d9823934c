package write

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/client"
	"goosefs/draft"
	"goosefs/roles/rolestest"
)

// promised is an exclusive file with bytes that the masters have not heard of. Its client is closed, as if its process had died.
// The drafts of that process are in dir. The cluster must be simulated, so that no timer fires while the test works.
func promised(t *testing.T, c *rolestest.Cluster) (number int64, path, dir string) {
	t.Helper()
	ctx, other := t.Context(), c.Client()
	for try := range 100 {
		f, tree := c.Client(), fmt.Sprint("/tree", try)
		files := draft.New(f, draft.Options{})
		made, err := f.NewDirectory(ctx, tree, 0o755)
		for _, err := range f.List(ctx, tree, client.StatOptions{}) {
			t.Fatal(err)
		}
		dir = t.TempDir()
		if err = errors.Join(err, files.Resume(dir, nil)); err != nil {
			t.Fatal(err)
		}
		files.MadeDirectory(tree)
		var d *draft.File
		for i := 0; i < 10 && (d == nil || !d.Unannounced()); i++ {
			if d, err = files.CreateAs(ctx, fmt.Sprint(tree, "/", i), draft.NewFile{Directory: made.ID, Mode: 0o644}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := d.WriteAt([]byte("ours"), 0); err != nil {
			t.Fatal(err)
		}
		f.Close()
		if err := other.Mkdir(ctx, tree+".after", client.MkdirOptions{}); err != nil { // and after a call that was under way
			t.Fatal(err)
		}
		if _, err := other.Stat(ctx, d.Info().Path, client.StatOptions{}); errors.Is(err, syscall.ENOENT) {
			copied := t.TempDir()
			if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			return d.Number(), d.Info().Path, copied
		}
	}
	t.Fatal("the masters hear of each exclusive file at once")
	return 0, "", ""
}

// A name that was promised to a program stays its own while the mount's process is replaced, and the leader, too.
func TestExclusiveFileOutlivesProcessAndLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Simulated: true, Masters: 3, Workers: 1})
		c.WaitForVotes()
		number, path, dir := promised(t, c)
		c.StopMaster(c.Leader())
		other, theirs := c.Client(), make(chan error, 1)
		for _, err := range other.List(t.Context(), "/", client.StatOptions{Sync: true}) { // there is a leader again
			if err != nil {
				t.Fatal(err)
			}
		}
		go func() { theirs <- other.Touch(context.Background(), path) }()
		tooEarly, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_ = other.Mkdir(tooEarly, path, client.MkdirOptions{}) // it would be in the way
		next := draft.New(c.Client(), draft.Options{})
		if err := next.Resume(dir, map[int64]bool{number: true}); err != nil {
			t.Fatal(err)
		}
		succeeds(t, next.Number(number).Publish(t.Context(), path))
		if err := <-theirs; !errors.Is(err, syscall.EEXIST) {
			t.Errorf("another client makes the file: %v, want EEXIST", err)
		}
		same(t, other, path, []byte("ours"))
	})
}

// If a claim is lost and another client takes the name, its file is not replaced.
func TestExclusiveFileAfterItsClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Simulated: true, Masters: 1, Workers: 1})
		number, path, dir := promised(t, c)
		other, next := c.Client(), draft.New(c.Client(), draft.Options{})
		marks, _ := filepath.Glob(dir + "/claim-*")
		for _, mark := range marks {
			if err := other.ReleaseClaim(t.Context(), strings.TrimPrefix(mark, dir+"/claim-")); err != nil {
				t.Fatal(err)
			}
		}
		succeeds(t, other.Touch(t.Context(), path))
		succeeds(t, next.Resume(dir, map[int64]bool{number: true}))
		if err := next.Number(number).Publish(t.Context(), path); !errors.Is(err, syscall.EEXIST) {
			t.Errorf("close: %v, want EEXIST", err)
		}
		same(t, other, path, nil)
	})
}

// A default access control list narrows the mode of a new file, and not that which a program gives it before the masters have heard of it.
func TestModeThatIsSetBeforeTheAnnouncement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Simulated: true, Masters: 1, Workers: 1})
		number, path, dir := promised(t, c)
		f, ctx := c.Client(), t.Context()
		succeeds(t, f.SetACL(ctx, filepath.Dir(path), client.ACLModify, []client.ACLEntry{{Kind: client.ACLOther, Default: true}}, false))
		marks, _ := filepath.Glob(dir + "/claim-*")
		for _, mark := range marks { // or the next process would announce the file at once, to release the claim
			succeeds(t, os.Remove(mark))
		}
		next := draft.New(f, draft.Options{})
		succeeds(t, next.Resume(dir, map[int64]bool{number: true}))
		d := next.Number(number)
		if mode := uint32(0o666); !d.SetAttributes(client.Attributes{Mode: &mode}) {
			t.Fatal("the file has been announced")
		}
		succeeds(t, d.Publish(ctx, path))
		if mode := stat(t, f, path).Mode; mode != 0o666 {
			t.Errorf("the mode is %o", mode)
		}
	})
}
