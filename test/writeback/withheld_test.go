package writeback

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/file"
)

// writeAnew empties a file, calls meanwhile, and lets the store follow while the file is open. Then it writes "new" and closes the file.
func writeAnew(t *testing.T, c *client.FS, path string, meanwhile func() error) {
	t.Helper()
	ctx := client.WithDefaultWriteType(t.Context(), client.AsyncThrough)
	info, err := c.Stat(ctx, path, client.StatOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f := draft.New(c, draft.Options{Dir: t.TempDir(), Type: client.AsyncThrough}).Open(info)
	defer f.Close()
	if err := errors.Join(f.Truncate(0), f.Share(ctx, ""), meanwhile()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2900 * time.Millisecond) // after 3 s, a file without a mount counts as abandoned
	left, err := c.Backlog(ctx, "/", 0)
	if lacking, failed := c.Unstored(ctx, path); lacking.Unclosed.Files != 1 || left.Total().Changes != 1 {
		t.Fatalf("the open file is not all that is left: %+v, %+v, %v", lacking, left, errors.Join(err, failed))
	}
	_, err = f.WriteAt([]byte("new"), 0)
	if err := errors.Join(err, f.Flush(ctx, "", nil), c.Drain(ctx, "/", time.Minute, nil)); err != nil {
		t.Fatal(err)
	}
}

// The attributes of an open file go with its put, and leave the old object alone. A change that was due for that object causes no conflict.
func TestAttributesOfAFileThatIsWrittenAnew(t *testing.T) {
	t.Parallel()
	wantNew := func(t *testing.T, s *copySite) {
		t.Helper()
		if s.want("a", []byte("new"), false); newHost(t, s.bucket, false).listed("/")["a"].Mode != 0o600 {
			t.Error("the bucket lacks the mode")
		}
	}
	onCopySite(t, "set while it is open", func(t *testing.T, s *copySite) {
		writeAnew(t, s.fs, "/a", func() error { return s.fs.Chmod(s.ctx, "/a", 0o600) })
		if wantNew(t, s); s.bucket.Asked(standin.Copy) != 0 {
			t.Error("the old object was copied")
		}
	})
	onCopySite(t, "pending when it is emptied", func(t *testing.T, s *copySite) {
		if err := s.fs.Chmod(s.ctx, "/a", 0o600); err != nil {
			t.Fatal(err)
		}
		writeAnew(t, s.fs, "/a", func() error { return nil })
		wantNew(t, s)
	})
	touch := func(r *folderRun, path string) error {
		return r.fs.SetAttributes(r.ctx, path, client.Attributes{Modified: new(time.Unix(1e9, 0))})
	}
	onFolder(t, "time while it is open", func(u *file.UFS) ufs.UFS { return u }, func(r *folderRun) {
		writeAnew(r.t, r.fs, "/d/f", func() error { return touch(r, "/d/f") })
	})
	var lookups atomic.Int32
	onFolder(t, "refused", func(u *file.UFS) ufs.UFS { return foreignFolder{u, &lookups} }, func(r *folderRun) {
		r.must(touch(r, "/d/f"))
		if writeAnew(r.t, r.fs, "/d/f", func() error { return nil }); lookups.Load() != 2 {
			r.t.Errorf("%d lookups, want one that fails and its repetition", lookups.Load())
		}
	})
}

// onFolder runs a test on a folder whose file d/f is to become "new".
func onFolder(t *testing.T, name string, wrap func(*file.UFS) ufs.UFS, run func(*folderRun)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newFolderRunOver(t, wrap)
			r.must(os.WriteFile(filepath.Join(r.dir, "d/f"), []byte("old"), 0o644))
			if run(r); string(r.stored()["d/f"]) != "new" {
				t.Errorf("the folder has %q", r.stored())
			}
		})
	})
}

// foreignFolder has files of another owner, and fails the first question for a version.
type foreignFolder struct {
	*file.UFS
	lookups *atomic.Int32
}

func (foreignFolder) SetAttributes(context.Context, ufs.Object, *fs.FileMode, time.Time) (ufs.Info, error) {
	return ufs.Info{}, syscall.EPERM
}

func (f foreignFolder) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	if f.lookups.Add(1) == 1 {
		return ufs.Info{}, &ufs.Reason{Errno: syscall.EIO, Temporary: true}
	}
	return f.UFS.Moved(ctx, to, v)
}

// slowFolder takes a second for a rename.
type slowFolder struct{ *file.UFS }

func (f slowFolder) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	time.Sleep(time.Second)
	return f.UFS.MoveFile(ctx, from, to)
}

// A change by a second name does not wait for the rename of the first, and finds no object there. That must not undo the rename's version.
func TestAttributesThatMissTheirObjectKeepItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFolderRunOver(t, func(u *file.UFS) ufs.UFS { return slowFolder{u} })
		r.write("d/f", 0, []byte("data"))
		f, err := r.fs.Stat(r.ctx, "/d/f", client.StatOptions{})
		r.must(err)
		_, err = draft.New(r.fs, draft.Options{Dir: t.TempDir(), Type: client.AsyncThrough}).Link(r.ctx, f.FileNumber(), "/d/twin")
		r.must(errors.Join(err, r.fs.Drain(r.ctx, "/", time.Minute, nil)))
		renamed := make(chan error)
		go func() {
			renamed <- r.fs.Rename(client.WithDefaultWriteType(r.ctx, client.CacheThrough), "/d/f", "/d/g")
		}()
		time.Sleep(time.Second / 2)
		r.must(errors.Join(r.fs.Chmod(r.ctx, "/d/twin", 0o600), <-renamed, r.fs.Drain(r.ctx, "/", time.Minute, nil)))
		g, err := r.fs.Stat(r.ctx, "/d/g", client.StatOptions{})
		r.must(err)
		stored, err := os.Stat(filepath.Join(r.dir, "d/g"))
		r.must(err)
		if changed := stored.Sys().(*syscall.Stat_t).Ctim.Nano(); !strings.Contains(g.Fingerprint, fmt.Sprint(":", changed)) {
			t.Errorf("the namespace has version %s of a file that was changed at %d", g.Fingerprint, changed)
		}
	})
}
