package master_test

import (
	"bytes"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/program"
	"goosefs/test/ufstest"
	"goosefs/test/wait"
)

// A restore names the pending files whose bytes only workers had, with the command that drops each. They are parked at once, long before
// the masters would give up on a worker. What waited for them arrives when they are dropped or written again.
func TestRestoreNamesFilesWithoutBytes(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	store := ufstest.Faulty(q.root, ufstest.Fault{Op: "write", Err: syscall.EIO}, ufstest.Fault{Op: "commit", Err: syscall.EIO})
	q.root = store
	q.start(0, nil, 0)
	q.worker(0)
	f, ctx := q.client(0), t.Context()
	publish := func(name, content string) {
		t.Helper()
		wait.Until(t, "the worker has found the master", func() bool {
			workers, _ := f.Workers(ctx)
			return len(workers) > 0
		})
		p := client.Publication{Path: name, Over: client.OverAnyFile, Default: client.AsyncThrough, Content: []byte(content)}
		var err error
		p.Written, err = f.Reserve(ctx)
		must(t, err)
		p.Written.Length = int64(len(content))
		_, err = f.Publish(ctx, p)
		must(t, err)
	}
	publish("/small", "in the journal")
	for _, name := range []string{"/ann's model", "/again"} {
		w, err := f.CreateFile(ctx, name, client.CreateOptions{Type: client.AsyncThrough})
		must(t, err)
		_, err = w.Write(bytes.Repeat([]byte("goose"), 1<<15))
		must(t, err)
		must(t, w.Close())
	}
	publish("/latest", "ann's model")
	publish("/_SUCCESS", "done")
	b, err := f.Backup(ctx, q.dir)
	must(t, err)
	q.stop(0)
	q.wipe(0)
	store.SetPlan()

	log := &program.Output{}
	q.start(0, func(o *master.Options) { o.Restore, o.Log = b.Path, slog.New(slog.NewTextHandler(log, nil)) }, 0)
	for _, said := range []string{
		`command="goosefs fs resolve --keep store '/ann'\\''s model'"`, `command="goosefs fs resolve --keep store /again"`, "hold back later changes", "files=2 ",
	} {
		if !strings.Contains(log.String(), said) {
			t.Errorf("the restore does not say %s:\n%s", said, log)
		}
	}
	stored := func(name string) bool {
		_, err := store.Stat(ctx, name)
		return err == nil
	}
	f = q.client(0)
	wait.Until(t, "the small file is stored", func() bool { return stored("small") })
	pending, err := f.Backlog(ctx, "/", 10)
	must(t, err)
	if total := pending.Total(); total.Parked != 2 || !strings.HasSuffix(total.Reason, `run: goosefs fs resolve --keep store '/ann'\''s model'`) {
		t.Errorf("pending: %+v", pending)
	}
	if _, count, err := f.LostFiles(ctx, 10); err != nil || count != 2 {
		t.Errorf("%d files are lost: %v", count, err)
	}
	_, _, err = f.Resolve(ctx, "/again", client.KeepGooseFS)
	want(t, err, syscall.EBUSY, "no worker has its bytes")
	if stored("_SUCCESS") || stored("latest") {
		t.Error("the marker or the pointer has overtaken the files before it")
	}

	if _, count, err := f.Resolve(ctx, "/ann's model", client.KeepStore); err != nil || count != 1 {
		t.Fatalf("dropped %d changes: %v", count, err)
	}
	publish("/again", "written again")
	wait.Until(t, "the marker is stored", func() bool { return stored("_SUCCESS") && stored("again") && stored("latest") })
}
