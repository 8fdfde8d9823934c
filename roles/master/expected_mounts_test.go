package master_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// A master tells nothing of a path whose source is yet to be attached, and all else works meanwhile.
func TestExpectedMounts(t *testing.T) {
	t.Parallel()
	source := mem.New()
	put(t, source, "f", "data")
	m := alone(t, func(o *master.Options) { o.RootUFS, o.ExpectedMounts = "", []string{"/a", "/deep/b", "/gone"} }, map[string]ufs.UFS{"mem://one": source, "mem://two": mem.New()})
	waits := func(what string, call func(context.Context) error) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if err := call(ctx); !errors.Is(err, syscall.ETIMEDOUT) {
			t.Errorf("%s has ended with %v", what, err)
		}
	}
	statOf := func(path string) func(context.Context) error {
		return func(ctx context.Context) error { _, err := m.Stat(ctx, path, client.StatOptions{}); return err }
	}
	listTop := func(ctx context.Context) error {
		for _, err := range m.List(ctx, "/", client.StatOptions{}) {
			return err
		}
		return nil
	}
	waits("a file of a source", statOf("/a/f"))
	waits("the directory above a source", statOf("/deep"))
	waits("the top's listing", listTop)
	waits("a change", func(ctx context.Context) error { return m.Mkdir(ctx, "/a/new", client.MkdirOptions{Recursive: true}) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	want(t, statOf("/a")(ctx), syscall.ETIMEDOUT, "the source of /a is not attached yet")
	stat(t, m.FS, "/")
	want(t, statOf("/other")(t.Context()), syscall.ENOENT, "")

	waited := make(chan error)
	go func() { waited <- statOf("/a/f")(t.Context()) }()
	must(t, m.Mount(t.Context(), "/a", "mem://one", client.MountOptions{}))
	must(t, <-waited)
	must(t, m.Mkdir(t.Context(), "/deep", client.MkdirOptions{Recursive: true, AllowExists: true}))
	must(t, m.Mount(t.Context(), "/deep/b", "mem://two", client.MountOptions{}))
	waits("the top's listing, with one source missing", listTop)

	// Neither a path that is added now nor a later unmount holds anybody up.
	c, _, err := conf.Load(conf.Input{EtcDir: t.TempDir(), Env: func(string) string { return "" }, Args: []string{"goosefs.master.mount.table.expected=/a,/deep/b,/new"}})
	must(t, errors.Join(err, m.Reload(c), m.Unmount(t.Context(), "/a")))
	wantNames(t, m.FS, "/", false, "deep")
}

// A cluster starts from a backup that a client has fetched.
func TestCopyBackup(t *testing.T) {
	t.Parallel()
	first := alone(t, func(o *master.Options) { o.RootUFS = "" }, nil)
	must(t, first.Mkdir(t.Context(), "/kept", client.MkdirOptions{}))
	path := filepath.Join(t.TempDir(), "backup.gz")
	must(t, os.WriteFile(path, make([]byte, 1<<20), 0o600)) // longer than the backup
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	entries, err := first.CopyBackup(t.Context(), file)
	if must(t, errors.Join(err, file.Close())); entries < 2 {
		t.Errorf("%d entries", entries)
	}
	if _, err := first.CopyBackup(t.Context(), file); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a backup into a closed file: %v", err)
	}
	second := alone(t, func(o *master.Options) { o.RootUFS, o.Restore = "", path }, nil)
	wantNames(t, second.FS, "/", false, "kept")
}
