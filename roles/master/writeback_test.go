package master_test

import (
	"fmt"
	"io"
	"io/fs"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/test/ufstest"
	"goosefs/test/wait"
	"goosefs/ufs"
)

func quickRetries(o *master.Options) {
	o.PersistTries, o.PersistEvery = 10*time.Millisecond, 20*time.Millisecond
}

// content is what a source has under a name, or "none".
func content(t *testing.T, u ufs.UFS, name string) string {
	t.Helper()
	if !has(t, u, name) {
		return "none"
	}
	info, err := u.Stat(t.Context(), name)
	must(t, err)
	r, err := u.Open(t.Context(), name, info.Version, 0, info.Size)
	must(t, err)
	defer r.Close()
	b, err := io.ReadAll(r)
	must(t, err)
	return string(b)
}

// parkedAs waits until the log has one parked change.
func parkedAs(t *testing.T, f *client.FS, why string) {
	t.Helper()
	want(t, f.Flush(t.Context(), "/", nil), syscall.EBUSY, "goosefs fs resolve")
	b, err := f.Backlog(t.Context(), "/", 1)
	if must(t, err); b.Total().Parked != 1 || b.Changes[0].Parked != why {
		t.Fatalf("%+v, want one that is parked as %s", b, why)
	}
}

// Another program writes the target of a rename that the store has not followed yet. Both files stay until one command chooses.
func TestRenameMeetsAnotherWriter(t *testing.T) {
	t.Parallel()
	for keep, after := range map[client.Keep][2]string{client.KeepGooseFS: {"none", "ours"}, client.KeepStore: {"ours", "theirs"}} {
		for _, src := range []ufs.UFS{mem.New(), mem.Bucket{UFS: mem.New()}} {
			put(t, src, "a", "ours")
			put(t, src, "b", "known")
			m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": src})
			wantNames(t, m.FS, "/", false, "a", "b")
			put(t, src, "b", "theirs")
			want(t, m.Replace(t.Context(), "/a", "/b"), syscall.EEXIST, "already exists in the under file system")
			wantNames(t, m.FS, "/", false, "a", "b")
			put(t, src, "b", "theirs")
			must(t, m.Replace(later(t), "/a", "/b"))
			parkedAs(t, m.FS, "conflict")
			if a, b := content(t, src, "a"), content(t, src, "b"); a != "ours" || b != "theirs" {
				t.Fatalf("the store has %s and %s", a, b)
			}
			_, _, err := m.Resolve(t.Context(), "/b", keep)
			must(t, err)
			must(t, m.Flush(t.Context(), "/", nil))
			if got := [2]string{content(t, src, "a"), content(t, src, "b")}; got != after {
				t.Errorf("%v: the store has %v, want %v", keep, got, after)
			}
			wantNames(t, m.FS, "/", false, map[bool][]string{true: {"a", "b"}, false: {"b"}}[keep == client.KeepStore]...)
		}
	}
}

// Another program has changed the file that is to be renamed. If the rename is kept, the namespace shows that version, with its length.
func TestRenameOfAChangedFile(t *testing.T) {
	t.Parallel()
	src := mem.New()
	put(t, src, "a", "ours")
	m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false, "a")
	id := stat(t, m.FS, "/a").ID
	put(t, src, "a", "theirs, which is longer")
	must(t, m.Rename(later(t), "/a", "/b"))
	parkedAs(t, m.FS, "conflict")
	_, _, err := m.Resolve(t.Context(), "/b", client.KeepGooseFS)
	must(t, err)
	must(t, m.Flush(t.Context(), "/", nil))
	if info := stat(t, m.FS, "/b"); info.ID == id || info.Length != int64(len(content(t, src, "b"))) || has(t, src, "a") {
		t.Errorf("%+v", info)
	}
}

// A directory is renamed to a name under which another program has put files. Another rename keeps both.
func TestRenameOfADirectoryMeetsAnotherWriter(t *testing.T) {
	t.Parallel()
	for _, src := range []ufs.UFS{mem.New(), mem.Bucket{UFS: mem.New()}} {
		put(t, src, "d/ours", "x")
		m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": src})
		wantNames(t, m.FS, "/", false, "d")
		put(t, src, "e/theirs", "y")
		must(t, m.Rename(later(t), "/d", "/e"))
		parkedAs(t, m.FS, "conflict")
		must(t, m.Rename(later(t), "/e", "/mine"))
		must(t, m.Flush(t.Context(), "/", nil))
		wantNames(t, m.FS, "/", false, "e", "mine")
		wantNames(t, m.FS, "/e", true, "theirs")
		wantNames(t, m.FS, "/mine", true, "ours")
	}
}

// A removal takes only the version that was known. What is there instead shows again.
func TestRemovalMeetsAnotherWriter(t *testing.T) {
	t.Parallel()
	src := mem.New()
	put(t, src, "now", "known")
	put(t, src, "later", "known")
	m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false, "later", "now")
	put(t, src, "now", "theirs")
	put(t, src, "later", "theirs")
	must(t, m.Remove(later(t), "/later", client.RemoveOptions{}))
	want(t, m.Remove(t.Context(), "/now", client.RemoveOptions{}), syscall.EBUSY, "another program has changed")
	must(t, m.Flush(t.Context(), "/", nil))
	wantNames(t, m.FS, "/", false, "later", "now")
	if content(t, src, "now") != "theirs" || content(t, src, "later") != "theirs" {
		t.Error("their files are gone")
	}
	must(t, m.Remove(t.Context(), "/now", client.RemoveOptions{}))
}

// The rename of a changed file moves the new version, but not over a file that another program has written meanwhile.
func TestRenameOfAChangedFileKeepsTheirTarget(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"known", "new"} {
		src := mem.New()
		put(t, src, "a", "known")
		put(t, src, "known", "known")
		m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": src})
		wantNames(t, m.FS, "/", false, "a", "known")
		put(t, src, "a", "changed")
		put(t, src, target, "theirs")
		want(t, m.Replace(t.Context(), "/a", "/"+target), syscall.EEXIST, "goosefs did not create it")
		if content(t, src, "a") != "changed" || content(t, src, target) != "theirs" {
			t.Errorf("%s: their files are gone", target)
		}
	}
}

// A removal that the store refuses is not carried out when the store would allow it one day.
func TestRefusedRemovalIsParked(t *testing.T) {
	t.Parallel()
	src := faulty()
	put(t, src, "a", "x")
	m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": mem.New(), "mem://m": src})
	must(t, m.Mount(t.Context(), "/m", "mem://m", client.MountOptions{}))
	src.SetPlan(ufstest.Fault{Op: "remove", Err: &fs.PathError{Op: "remove", Path: "mem://m/a", Err: syscall.EACCES}})
	must(t, m.Remove(later(t), "/m/a", client.RemoveOptions{}))
	parkedAs(t, m.FS, "refused")
	src.SetPlan()
	parkedAs(t, m.FS, "refused")
	want(t, m.Mkdir(t.Context(), "/m/a", client.MkdirOptions{}), syscall.EBUSY, "waits for an earlier change")
	want(t, m.Unmount(t.Context(), "/m"), syscall.EBUSY, "--discard")
	if changes, _, err := m.DiscardMount(t.Context(), "/m"); err != nil || changes != 1 || !has(t, src, "a") {
		t.Errorf("discarded %d, %v; the file is there: %v", changes, err, has(t, src, "a"))
	}
}

// At the bound of the backlog a writer waits, and goes on when the store does.
func TestBacklogIsBounded(t *testing.T) {
	t.Parallel()
	const most = 5
	src := faulty()
	m := alone(t, func(o *master.Options) { quickRetries(o); o.BacklogChanges = most }, map[string]ufs.UFS{"mem://root": src})
	wantNames(t, m.FS, "/", false)
	src.SetPlan(ufstest.Fault{Op: "mkdir", Err: outage("mem://root")})
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := range 3 * most {
			if err := m.Mkdir(later(t), fmt.Sprint("/d", i), client.MkdirOptions{}); err != nil {
				t.Error(err)
			}
		}
	})
	wait.Until(t, "the full backlog has failed twice", func() bool {
		b, err := m.FS.Backlog(t.Context(), "/", 0)
		if err != nil || b.Total().Changes > most {
			t.Fatalf("%+v, %v", b, err)
		}
		return b.Total().Failing == most && src.Calls("mkdir") >= 2*most
	})
	src.SetPlan()
	writer.Wait()
	must(t, m.Flush(t.Context(), "/", nil))
	if !has(t, src, fmt.Sprint("d", 3*most-1)) {
		t.Error("the last directory has not arrived")
	}
}

// The brake stops a removal that is running, and what is left goes on when it is released.
func TestReadOnlyStopsRunningWork(t *testing.T) {
	t.Parallel()
	b := newSlowBucket(0)
	put(t, b, "d/a", "x")
	m := alone(t, quickRetries, map[string]ufs.UFS{"mem://root": b})
	must(t, m.Remove(later(t), "/d", client.RemoveOptions{Recursive: true}))
	<-b.reached
	must(t, m.SetUFSMode(t.Context(), "mem://root", client.UFSReadOnly))
	b.allow(allSteps)
	want(t, m.Flush(t.Context(), "/", nil), syscall.EBUSY, "read-only")
	if !has(t, b, "d/a") {
		t.Error("the removal went on")
	}
	must(t, m.SetUFSMode(t.Context(), "mem://root", client.UFSReadWrite))
	must(t, m.Flush(t.Context(), "/", nil))
	if has(t, b, "d") {
		t.Error("the removal has not ended")
	}
}
