package write

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// startCopy starts a job and fails the test if it cannot.
func startCopy(t testing.TB, f *client.FS, src, dst string, o client.CopyOptions) client.Job {
	t.Helper()
	job, err := f.StartCopy(t.Context(), src, dst, o)
	if err != nil {
		t.Fatal(err)
	}
	return job
}

// sameTree checks that a copy has all files of a folder, whole.
func sameTree(t testing.TB, f *client.FS, root, at string) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		files++
		want, err := os.ReadFile(p)
		same(t, f, at+strings.TrimPrefix(p, root), want)
		return err
	})
	if err != nil || files == 0 {
		t.Fatalf("compared %d files, %v", files, err)
	}
}

func TestCopyJob(t *testing.T) {
	need.Long(t, "uses much processor time")
	t.Parallel()
	root, bytes := treeOf(t, 3, 20)
	for _, dir := range []string{"none", "none/at/all"} {
		if err := os.MkdirAll(filepath.Join(root, "data", dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(root, "data", "empty"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c := rolestest.Start(t, rolestest.Options{Root: root})
	f := c.Client()
	if err := f.Symlink(t.Context(), "d00/f00", "/data/link", client.SymlinkOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []client.WriteType{client.CacheThrough, client.MustCache, client.Through, client.AsyncThrough} {
		to := "/" + kind.String()
		job := ended(t, f, startCopy(t, f, "/data", to, client.CopyOptions{Type: kind, Batch: 7}).ID)
		if job.Status != "COMPLETED" || job.Files != 61 || job.Bytes != bytes || job.Failed != 0 || job.Target != to {
			t.Fatalf("%v: %+v", kind, job)
		}
		sameTree(t, f, filepath.Join(root, "data"), to)
		if info := stat(t, f, to+"/none/at/all"); !info.Dir {
			t.Errorf("%v: %+v", kind, info)
		}
		if info := stat(t, f, to+"/empty"); info.Mode != 0o600 || info.Persistence == "PERSISTED" != (kind == client.CacheThrough || kind == client.Through) && kind != client.AsyncThrough {
			t.Errorf("%v: %+v", kind, info)
		}
		if info := stat(t, f, to+"/link"); info.Symlink != "d00/f00" {
			t.Errorf("%v: %+v", kind, info)
		}
	}
	// Again, it copies what is missing, and replaces nothing.
	if err := f.Remove(t.Context(), "/MUST_CACHE/d00/f01", client.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := f.Remove(t.Context(), "/MUST_CACHE/d00/f02", client.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	put(t, f, "/MUST_CACHE/d00/f02", []byte("mine"), client.CreateOptions{})
	job := ended(t, f, startCopy(t, f, "/data", "/MUST_CACHE", client.CopyOptions{}).ID)
	if job.Status != "COMPLETED" || job.Files != 1 || job.CachedFiles != 59 || len(job.Failures) != 1 || job.Failures[0].Path != "/data/d00/f02" || !strings.Contains(job.Failures[0].Reason, "already exists") {
		t.Errorf("again: %+v", job)
	}
	same(t, f, "/MUST_CACHE/d00/f02", []byte("mine"))
	// A file goes into a directory.
	if job := ended(t, f, startCopy(t, f, "/data/d01/f03", "/MUST_CACHE/none", client.CopyOptions{}).ID); job.Files != 1 || job.Target != "/MUST_CACHE/none/f03" {
		t.Errorf("a file: %+v", job)
	}
	for _, wrong := range []struct {
		src, dst string
		errno    syscall.Errno
	}{
		{"/none", "/x", syscall.ENOENT}, {"/data", "/data/d00/x", syscall.EINVAL}, {"/data/d00", "/data", syscall.EINVAL},
		{"/data", "/data", syscall.EINVAL}, {"/data", "/MUST_CACHE/empty", syscall.EEXIST}, {"/data/d00/f00", "/MUST_CACHE/empty", syscall.EEXIST},
		{"/data", "/MUST_CACHE/empty/x", syscall.ENOTDIR}, {"/data/link", "/x", syscall.EINVAL}, {"/data", "x", syscall.EINVAL},
	} {
		if _, err := f.StartCopy(t.Context(), wrong.src, wrong.dst, client.CopyOptions{}); !errors.Is(err, wrong.errno) {
			t.Errorf("%s to %s: %v, want %v", wrong.src, wrong.dst, err, wrong.errno)
		}
	}
}

// TestMoveJobSurvives ends the leader while files are copied, then a worker, and another leader while files are removed. Nobody ever
// sees a part of a file.
func TestMoveJobSurvives(t *testing.T) {
	need.Long(t, "uses much processor time")
	t.Parallel()
	root, bytes := treeOf(t, 5, 40)
	kept, other := t.TempDir(), t.TempDir()
	if err := os.CopyFS(kept, os.DirFS(root)); err != nil {
		t.Fatal(err)
	}
	gate := newTollgate(100)
	gate.leave, gate.keep = 20, make(chan struct{})
	c := rolestest.Start(t, rolestest.Options{Root: root, OpenUFS: gate.open})
	f := c.Client()
	if err := f.Mount(t.Context(), "/other", other, client.MountOptions{}); err != nil {
		t.Fatal(err)
	}
	job := startCopy(t, f, "/data", "/other/data", client.CopyOptions{Files: 50, Batch: 5, Move: true})
	wait.Until(t, "half of the job", func() bool { return gate.count() > 100 })
	first := c.Leader()
	c.StopMaster(first)
	wait.Until(t, "a new leader", func() bool { now, err := f.Job(t.Context(), job.ID); return err == nil && now.Status == "RUNNING" })
	for info, err := range f.List(t.Context(), "/other/data/d00", client.StatOptions{}) {
		if err != nil {
			t.Fatal(err)
		}
		if want := stat(t, f, "/data/d00/"+info.Name).Length; info.Completed && info.Length != want {
			t.Errorf("%s has %d of %d bytes", info.Path, info.Length, want)
		}
	}
	c.StartMaster(first)
	c.StopWorker(0)
	close(gate.raised)
	wait.Until(t, "a part of the removal", func() bool {
		left, err := filepath.Glob(filepath.Join(root, "data", "*", "f*"))
		return err == nil && len(left) < 200
	})
	c.WaitForVotes()
	c.StopMaster(c.Leader())
	close(gate.keep)
	job = ended(t, f, job.ID)
	if job.Status != "COMPLETED" || job.Files+job.CachedFiles != 200 || job.Bytes+job.CachedBytes != bytes || job.Failed != 0 {
		t.Fatalf("%+v", job)
	}
	sameTree(t, f, filepath.Join(kept, "data"), "/other/data")
	gone(t, f, "/data")
	wait.Until(t, "the folder has the files, and no upload of the dead leader", func() bool {
		names, err := filepath.Glob(filepath.Join(other, "data", "*", "*"))
		return err == nil && len(names) == 200
	})
}

func TestMoveJob(t *testing.T) {
	t.Parallel()
	root, _ := treeOf(t, 3, 20)
	kept := t.TempDir()
	if err := os.CopyFS(kept, os.DirFS(root)); err != nil {
		t.Fatal(err)
	}
	gate := newTollgate(1 << 20)
	gate.bad = "f07"
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, OpenUFS: gate.open})
	f := c.Client()
	other := t.TempDir()
	if err := f.Mount(t.Context(), "/other", other, client.MountOptions{}); err != nil {
		t.Fatal(err)
	}
	move := client.CopyOptions{Move: true, Type: client.MustCache} // what is in a source goes to a source all the same
	job := ended(t, f, startCopy(t, f, "/data", "/other/data", move).ID)
	if job.Status != "FAILED" || job.Failed != 3 || !strings.Contains(job.Reason, "nothing was removed") {
		t.Fatalf("with files that cannot be read: %+v", job)
	}
	gate.mu.Lock()
	gate.bad = ""
	gate.mu.Unlock()
	sameTree(t, f, filepath.Join(kept, "data"), "/data")
	job = ended(t, f, startCopy(t, f, "/data", "/other/data", move).ID)
	if job.Status != "COMPLETED" || job.Files != 3 || job.CachedFiles != 57 {
		t.Fatalf("again: %+v", job)
	}
	sameTree(t, f, filepath.Join(kept, "data"), "/other/data")
	if err := os.RemoveAll(filepath.Join(kept, "data", "d00")); err != nil {
		t.Fatal(err)
	}
	gone(t, f, "/data")
	if _, err := os.Stat(filepath.Join(root, "data")); !os.IsNotExist(err) {
		t.Errorf("the folder is there: %v", err)
	}
	if names, err := filepath.Glob(filepath.Join(other, "data", "*", "*")); err != nil || len(names) != 60 {
		t.Errorf("%d files in the other folder, %v", len(names), err)
	}
	for _, wrong := range []string{"/other", "/"} {
		if _, err := f.StartCopy(t.Context(), wrong, "/x", move); err == nil {
			t.Errorf("%s, which is mounted, can be moved", wrong)
		}
	}
}

// TestMoveJobKeepsWhatChanged: what was written while a tree was moved is in no copy, so it stays.
func TestMoveJobKeepsWhatChanged(t *testing.T) {
	t.Parallel()
	root, _ := treeOf(t, 1, 20)
	gate := newTollgate(10)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, OpenUFS: gate.open})
	f := c.Client()
	other := t.TempDir()
	if err := f.Mount(t.Context(), "/other", other, client.MountOptions{}); err != nil {
		t.Fatal(err)
	}
	job := startCopy(t, f, "/data", "/other/data", client.CopyOptions{Move: true, Type: client.CacheThrough})
	wait.Until(t, "some files", func() bool { now, err := f.Job(t.Context(), job.ID); return err == nil && now.Files == 10 })
	copied, err := filepath.Glob(filepath.Join(other, "data", "d00", "f*"))
	if err != nil || len(copied) == 0 {
		t.Fatalf("nothing is copied, %v", err)
	}
	changed := filepath.Join(root, "data", "d00", filepath.Base(copied[0]))
	if err := os.WriteFile(changed, []byte("newer"), 0o644); err != nil {
		t.Fatal(err)
	}
	close(gate.raised)
	if job = ended(t, f, job.ID); job.Status != "FAILED" || !strings.Contains(job.Reason, "changed") {
		t.Errorf("%+v", job)
	}
	if b, err := os.ReadFile(changed); err != nil || string(b) != "newer" {
		t.Errorf("the file has %q, %v", b, err)
	}
}

// TestCopyJobPermissions: the job may do what its user may, and no more.
func TestCopyJobPermissions(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Auth: auth.Options{Scheme: auth.SIMPLE}, Permissions: true})
	super, alice := c.Client(), c.ClientOf("alice")
	for _, dir := range []string{"/home", "/closed"} {
		if err := super.Mkdir(t.Context(), dir, client.MkdirOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := super.SetAttributes(t.Context(), "/home", client.Attributes{Mode: new(uint32(0o777))}); err != nil {
		t.Fatal(err)
	}
	for i, mode := range []uint32{0o644, 0o600} {
		put(t, super, fmt.Sprintf("/data/f%d", i), []byte("text"), client.CreateOptions{Recursive: true, Mode: mode})
	}
	job := ended(t, alice, startCopy(t, alice, "/data", "/home/data", client.CopyOptions{}).ID)
	if job.Status != "COMPLETED" || job.Files != 1 || len(job.Failures) != 1 || job.Failures[0].Path != "/data/f1" || !strings.Contains(job.Failures[0].Reason, "Permission denied") {
		t.Errorf("%+v", job)
	}
	if info := stat(t, super, "/home/data/f0"); info.Owner != "alice" {
		t.Errorf("the copy is %s's", info.Owner)
	}
	if _, err := alice.StartCopy(t.Context(), "/data", "/closed/data", client.CopyOptions{}); !errors.Is(err, syscall.EACCES) {
		t.Errorf("to where alice may not write: %v", err)
	}
	if _, err := alice.StartCopy(t.Context(), "/data", "/home/moved", client.CopyOptions{Move: true}); !errors.Is(err, syscall.EACCES) {
		t.Errorf("from where alice may not remove: %v", err)
	}
}
