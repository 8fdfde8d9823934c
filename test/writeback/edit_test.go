package writeback

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/ufs"
	"goosefs/ufs/file"
)

// linked gives the folder d/f, of mode 640, with the second name e/other. The namespace knows both.
func (r *folderRun) linked(data []byte) {
	r.must(os.WriteFile(r.dir+"/d/f", data, 0o640))
	r.must(os.Link(r.dir+"/d/f", r.dir+"/e/other"))
	for _, name := range []string{"/d/f", "/e/other"} {
		_, err := r.fs.Stat(r.ctx, name, client.StatOptions{})
		r.must(err)
	}
}

func (r *folderRun) wantFile(name string, data []byte, mode fs.FileMode) {
	r.t.Helper()
	info, err := os.Stat(r.dir + "/" + name)
	r.must(err)
	if got := r.stored()[name]; !bytes.Equal(got, data) || info.Mode() != mode {
		r.t.Errorf("%s has %d bytes and mode %v; want %d and %v", name, len(got), info.Mode(), len(data), mode)
	}
}

// Whatever follows an append before the folder has it, the other name gets the bytes. Only a chmod changes the mode.
func TestEditInAFolderKeepsTheFile(t *testing.T) {
	for name, c := range map[string]struct {
		next func(r *folderRun)
		mode fs.FileMode
	}{
		"nothing":             {func(*folderRun) {}, 0o640},
		"chmod":               {func(r *folderRun) { r.must(r.fs.Chmod(r.ctx, "/d/f", 0o604)) }, 0o604},
		"chmod in the folder": {func(r *folderRun) { r.must(os.Chmod(r.dir+"/d/f", 0o600)) }, 0o600},
		"rename":              {func(r *folderRun) { r.must(r.fs.Rename(r.ctx, "/d/f", "/d/g")) }, 0o640},
		"removal":             {func(r *folderRun) { r.must(r.fs.Remove(r.ctx, "/d/f", client.RemoveOptions{})) }, 0o640},
		"a new file takes the name": {func(r *folderRun) {
			r.write("d/new", 0, []byte("new"))
			r.must(r.fs.Replace(r.ctx, "/d/new", "/d/f"))
			r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
			r.wantFile("d/f", []byte("new"), 0o644)
		}, 0o640},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFolderRunOver(t, func(u *file.UFS) ufs.UFS { return u })
				r.linked([]byte("one"))
				r.write("d/f", 3, []byte("two"))
				c.next(r)
				r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
				r.wantFile("e/other", []byte("onetwo"), c.mode)
				time.Sleep(time.Second)
				if info, err := r.fs.Stat(r.ctx, "/e/other", client.StatOptions{}); err != nil || info.Length != 6 {
					t.Errorf("the namespace has %d bytes of the other name: %v", info.Length, err)
				}
			})
		})
	}
}

// tearingFolder is a folder in which the leader stops once, when an edit in place has changed a part of d/f.
type tearingFolder struct {
	*file.UFS
	torn func(ctx context.Context)
}

func (f tearingFolder) Complete(ctx context.Context, d ufs.Draft, upload, receipt string) (ufs.Info, error) {
	return f.UFS.Complete(ufs.WithGuard(ctx, func() { f.torn(ctx) }), d, upload, receipt)
}

func TestNewLeaderFinishesAnEditInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r *folderRun
		old, reached, stopped := bytesOf(1, 2<<20), make(chan struct{}), false
		r = newFolderRunOver(t, func(u *file.UFS) ufs.UFS {
			return tearingFolder{u, func(ctx context.Context) {
				if now, _ := os.ReadFile(r.dir + "/d/f"); !stopped && !bytes.Equal(now, old) {
					stopped = true
					close(reached)
					<-ctx.Done()
				}
			}}
		})
		r.linked(old)
		r.write("d/f", 3<<19, bytesOf(2, 1<<20))
		<-reached
		r.restart()
		r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
		r.wantFile("e/other", slices.Concat(old[:3<<19], bytesOf(2, 1<<20)), 0o640)
		if all := r.stored(); len(all) != 2 {
			t.Errorf("the folder has %d files", len(all))
		}
	})
}

func TestNewLeaderKnowsItsEditInPlace(t *testing.T) {
	for _, length := range []int{small, medium} {
		synctest.Test(t, func(t *testing.T) {
			r := newFolderRun(t, 2)
			r.linked(bytesOf(1, length))
			r.write("d/f", length, []byte("more"))
			<-r.reached
			r.restart()
			r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
			r.wantFile("e/other", append(bytesOf(1, length), "more"...), 0o640)
		})
	}
}

// closedFolder refuses every edit.
type closedFolder struct{ *file.UFS }

func (closedFolder) RefusesEdits() bool                      { return true }
func (closedFolder) CheckEdit(context.Context, string) error { return syscall.EACCES }

func TestRefusedEditFailsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFolderRunOver(t, func(u *file.UFS) ufs.UFS { return closedFolder{u} })
		r.linked([]byte("one"))
		r.write("d/new", 0, []byte("a new file is no edit"))
		if _, err := r.fs.CheckWrite(r.ctx, "/d/f"); ufs.Errno(err) != syscall.EACCES {
			t.Errorf("the open: %v", err)
		}
		info, err := r.fs.Stat(r.ctx, "/d/f", client.StatOptions{})
		r.must(err)
		f := draft.New(r.fs, draft.Options{Dir: t.TempDir(), Type: client.AsyncThrough}).Open(info)
		defer f.Close()
		r.must(f.Truncate(0))
		if err := f.Flush(r.ctx, "", nil); ufs.Errno(err) != syscall.EACCES {
			t.Errorf("the close: %v", err)
		}
		r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
		r.wantFile("d/f", []byte("one"), 0o640)
	})
}
