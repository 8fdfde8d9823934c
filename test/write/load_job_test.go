package write

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// tollgate is an under file system whose files are opened only when the test lets them, and removed, and that fails for some.
type tollgate struct {
	ufs.UFS
	mu     sync.Mutex
	opened map[string]int
	free   int           // files that may be opened before the gate is raised
	raised chan struct{} // closed: all may
	bad    string        // names with this in them fail
	leave  int           // files that may be removed before keep is closed, if there is one
	keep   chan struct{}
}

func newTollgate(free int) *tollgate {
	return &tollgate{opened: make(map[string]int), free: free, raised: make(chan struct{})}
}

// open opens under file systems behind the gate.
func (g *tollgate) open(uri string, options map[string]string) (ufs.UFS, string, error) {
	u, kind, err := scheme.Open(uri, options)
	return &gated{u, u.(ufs.Changer), g}, kind, err
}

type gated struct {
	ufs.UFS
	ufs.Changer
	gate *tollgate
}

func (u *gated) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	g := u.gate
	g.mu.Lock()
	g.opened[name]++
	g.free--
	free := g.free >= 0
	g.mu.Unlock()
	if g.bad != "" && strings.Contains(name, g.bad) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EACCES}
	}
	if !free {
		select {
		case <-g.raised:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return u.UFS.Open(ctx, name, v, off, n)
}

func (u *gated) RemoveFiles(ctx context.Context, files []ufs.Object) (errs []error) {
	for _, o := range files {
		err := u.gate.mayRemove(ctx, o.Name)
		if err == nil {
			err = u.Changer.RemoveFiles(ctx, []ufs.Object{o})[0]
		}
		errs = append(errs, err)
	}
	return errs
}

func (g *tollgate) mayRemove(ctx context.Context, name string) error {
	if g.keep == nil || !strings.HasPrefix(path.Base(name), "f") {
		return nil
	}
	g.mu.Lock()
	g.leave--
	free := g.leave >= 0
	g.mu.Unlock()
	if free {
		return nil
	}
	select {
	case <-g.keep:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *tollgate) count() (files int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.opened)
}

// treeOf makes a folder of small files: so many in each of some directories.
func treeOf(t testing.TB, dirs, files int) (root string, bytes int64) {
	t.Helper()
	root = t.TempDir()
	for d := range dirs {
		dir := filepath.Join(root, "data", fmt.Sprintf("d%02d", d))
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for f := range files {
			data := randomBytes(uint64(d*files+f), int64(100+f))
			bytes += int64(len(data))
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("f%02d", f)), data, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return root, bytes
}

// ended waits for a job's end.
func ended(t testing.TB, f *client.FS, id int64) (job client.Job) {
	t.Helper()
	wait.Until(t, "the job's end", func() bool {
		var err error
		if job, err = f.Job(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		return job.Ended()
	})
	return job
}

// cachedWhole checks that so many workers hold each file below /data.
func cachedWhole(t testing.TB, f *client.FS, copies int) {
	t.Helper()
	for d, err := range f.List(t.Context(), "/data", client.StatOptions{}) {
		if err != nil {
			t.Fatal(err)
		}
		for info, err := range f.List(t.Context(), d.Path, client.StatOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			info = stat(t, f, info.Path)
			held := slices.DeleteFunc(slices.Clone(info.Blocks[0].Locations), func(l client.Location) bool { return !l.Cached() })
			if info.Percent != 100 || len(held) < copies {
				t.Fatalf("%s: %d%% cached, by %d workers, want %d", info.Path, info.Percent, len(held), copies)
			}
		}
	}
}

func TestLoadJob(t *testing.T) {
	t.Parallel()
	root, bytes := treeOf(t, 5, 40)
	c := rolestest.Start(t, rolestest.Options{Root: root})
	f := c.Client()
	job, err := f.StartLoad(t.Context(), "/data", client.LoadOptions{Batch: 7})
	if err != nil {
		t.Fatal(err)
	}
	job = ended(t, f, job.ID)
	if job.Status != "COMPLETED" || job.Files != 200 || job.Bytes != bytes || job.Failed != 0 || !job.Counted || job.TotalFiles != 200 || len(job.Tasks) != 3 {
		t.Fatalf("%+v", job)
	}
	cachedWhole(t, f, 1)
	// What is cached is not loaded again, but by more workers if that is asked for.
	if job, err = f.StartLoad(t.Context(), "/data", client.LoadOptions{}); err != nil {
		t.Fatal(err)
	}
	if job = ended(t, f, job.ID); job.Files != 0 || job.CachedFiles != 200 || job.CachedBytes != bytes {
		t.Errorf("again: %+v", job)
	}
	if job, err = f.StartLoad(t.Context(), "/data", client.LoadOptions{Replicas: 2}); err != nil {
		t.Fatal(err)
	}
	if job = ended(t, f, job.ID); job.Files != 200 {
		t.Errorf("by two workers: %+v", job)
	}
	cachedWhole(t, f, 2)
	if jobs, err := f.Jobs(t.Context()); err != nil || len(jobs) != 3 || jobs[2].ID != job.ID {
		t.Errorf("jobs %+v, %v", jobs, err)
	}
	if _, err := f.StartLoad(t.Context(), "/none", client.LoadOptions{}); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("of nothing: %v", err)
	}
	if _, err := f.Job(t.Context(), 1); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("no job: %v", err)
	}
}

// TestLoadJobSurvives ends the leader, and then a worker, in the middle of a job.
func TestLoadJobSurvives(t *testing.T) {
	t.Parallel()
	root, bytes := treeOf(t, 5, 40)
	gate := newTollgate(100)
	c := rolestest.Start(t, rolestest.Options{Root: root, OpenUFS: gate.open})
	f := c.Client()
	job, err := f.StartLoad(t.Context(), "/data", client.LoadOptions{Files: 50, Batch: 5})
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "half of the job", func() bool { return gate.count() > 100 })
	c.StopMaster(c.Leader())
	wait.Until(t, "a new leader", func() bool { now, err := f.Job(t.Context(), job.ID); return err == nil && now.Status == "RUNNING" })
	c.StopWorker(0)
	close(gate.raised)
	job = ended(t, f, job.ID)
	if job.Status != "COMPLETED" || job.Files+job.CachedFiles != 200 || job.Bytes+job.CachedBytes != bytes || job.Failed != 0 {
		t.Fatalf("%+v", job)
	}
	again, err := f.StartLoad(t.Context(), "/data", client.LoadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if again = ended(t, f, again.ID); again.Status != "COMPLETED" {
		t.Fatalf("%+v", again)
	}
	cachedWhole(t, f, 1)
}

func TestCancelLoadJob(t *testing.T) {
	t.Parallel()
	root, _ := treeOf(t, 2, 40)
	gate := newTollgate(10)
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, OpenUFS: gate.open})
	f := c.Client()
	job, err := f.StartLoad(t.Context(), "/data", client.LoadOptions{Files: 20, Batch: 5})
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "some files", func() bool { now, err := f.Job(t.Context(), job.ID); return err == nil && now.Files == 10 })
	if job, err = f.CancelJob(t.Context(), job.ID); err != nil || job.Status != "CANCELED" || job.Files != 10 {
		t.Fatalf("%+v, %v", job, err)
	}
	close(gate.raised)
	if again, err := f.CancelJob(t.Context(), job.ID); err != nil || again.Status != "CANCELED" {
		t.Errorf("canceled again: %+v, %v", again, err)
	}
	if opened := gate.count(); opened > 30 {
		t.Errorf("%d files were opened, and no more than 20 may be at work", opened)
	}
}

// TestLoadJobFails: what fails is told, the rest is loaded; unless all or nothing is wanted, or there is no room.
func TestLoadJobFails(t *testing.T) {
	t.Parallel()
	root, _ := treeOf(t, 2, 10)
	gate := newTollgate(1 << 20)
	gate.bad = "f07"
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, OpenUFS: gate.open, Quota: 16 << 20})
	f := c.Client()
	run := func(o client.LoadOptions) client.Job {
		t.Helper()
		job, err := f.StartLoad(t.Context(), "/data", o)
		if err != nil {
			t.Fatal(err)
		}
		return ended(t, f, job.ID)
	}
	job := run(client.LoadOptions{})
	if job.Status != "COMPLETED" || job.Files != 18 || job.Failed != 2 || len(job.Failures) != 2 || job.Failures[0].Path != "/data/d00/f07" || !strings.Contains(job.Failures[0].Reason, "permission denied") {
		t.Errorf("%+v", job)
	}
	if job := run(client.LoadOptions{Atomic: true}); job.Status != "FAILED" || !strings.Contains(job.Reason, "f07") {
		t.Errorf("all or nothing: %+v", job)
	}
	big := filepath.Join(root, "data", "big")
	if err := os.WriteFile(big, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(big, 1<<30); err != nil {
		t.Fatal(err)
	}
	if job := run(client.LoadOptions{StatOptions: client.StatOptions{Sync: true}}); job.Status != "FAILED" || !strings.Contains(job.Reason, "-ignoreCap") {
		t.Errorf("without room: %+v", job)
	}
	if job := run(client.LoadOptions{Expires: time.Millisecond, OverCapacity: true}); job.Status != "FAILED" || !strings.Contains(job.Reason, "not done after") {
		t.Errorf("in a millisecond: %+v", job)
	}
}

// A load succeeds only if all of it is cached when it ends. It takes the place of older files, but not of its own.
func TestLoadTellsTheTruth(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for dir, files := range map[string]int{"data/d": 12, "other": 8} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
		for i := range files {
			if err := os.WriteFile(filepath.Join(root, dir, fmt.Sprintf("f%02d", i)), make([]byte, mib), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Root: root, Quota: 16 * mib})
	f, ctx := c.Client(), t.Context()
	load := func(path, status string) client.Job {
		t.Helper()
		job, err := f.StartLoad(ctx, path, client.LoadOptions{Files: 1})
		if err != nil {
			t.Fatal(err)
		}
		if job = ended(t, f, job.ID); job.Status != status {
			t.Fatalf("%s: %+v", path, job)
		}
		return job
	}
	load("/data/d/f00", "COMPLETED")
	load("/other", "COMPLETED")
	if job := load("/data", "COMPLETED"); job.Files != 11 || job.CachedFiles != 1 {
		t.Errorf("%+v", job)
	}
	cachedWhole(t, f, 1)

	if err := f.ChangeSettings(ctx, "/data", client.SettingsChange{Pinned: new(true)}); err != nil {
		t.Fatal(err)
	}
	job, err := f.StartLoad(ctx, "/other", client.LoadOptions{Files: 1})
	if err != nil {
		t.Fatal(err)
	}
	if job = ended(t, f, job.ID); job.Failed == 0 && !strings.Contains(job.Reason, "stayed in the cache") {
		t.Errorf("beside pinned files: %+v", job)
	}
}
