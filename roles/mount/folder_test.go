package mount

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// take takes the folder for a mount of one bucket, and returns what the user is told.
func take(t *testing.T, cache, point string, writable bool) (f *Folder, said string) {
	t.Helper()
	f, err := Take(t.Context(), Request{Source: "s3://b", Point: point, Cache: cache}, Identity{Text: "b"}, func(format string, args ...any) { said += fmt.Sprintf(format, args...) })
	must(t, err)
	must(t, f.Mounted(writable))
	return f, said
}

func TestEachMountFindsItsFolderAgain(t *testing.T) {
	cache := t.TempDir()
	a, _ := take(t, cache, "/none/a", false)
	b, _ := take(t, cache, "/none/b", true)
	if a.Dir == b.Dir {
		t.Fatalf("two mounts have %s", a.Dir)
	}
	a.Close()
	b.Close() // as if killed: its changes are pending

	again, said := take(t, cache, "/none/a", false)
	if again.Dir != a.Dir || !strings.Contains(said, b.Dir+" may have changes") {
		t.Errorf("the same point got %s, want %s; said %q", again.Dir, a.Dir, said)
	}
	again.Close()
	c, _ := take(t, cache, "/none/c", false)
	defer c.Close()
	if c.Dir != b.Dir || !c.Record.Pending {
		t.Errorf("another point got %s, pending: %v; want %s, which has changes", c.Dir, c.Record.Pending, b.Dir)
	}
}

func TestPendingChangesStayWithTheirJournal(t *testing.T) {
	cache, dirs := t.TempDir(), map[string]string{}
	for range 2 {
		for _, cluster := range []string{"", "a", "b"} {
			r, id := Request{Source: "s3://b", Point: "/none/a", Cache: cache, Master: Master{Cluster: cluster}}, Identity{Text: "b"}
			before, again := dirs[cluster]
			if r.HasPending(id) != again {
				t.Errorf("cluster %q: pending is not %v", cluster, again)
			}
			f, err := Take(t.Context(), r, id, t.Logf)
			must(t, err)
			if f.Record.Pending != again || again && f.Dir != before {
				t.Errorf("cluster %q got %s, pending: %v; before: %v", cluster, f.Dir, f.Record.Pending, dirs)
			}
			must(t, f.Mounted(true))
			f.Close()
			dirs[cluster] = f.Dir
		}
	}
}

func TestTakeWaitsForAMountThatEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache := t.TempDir()
		before, _ := take(t, cache, "/none/a", true)
		before.Record.Stopping, before.Record.Status = true, "3 changes left"
		must(t, before.Save())
		said := ""
		next, err := Take(t.Context(), Request{Source: "s3://b", Point: "/none/a", Cache: cache}, Identity{Text: "b"}, func(format string, args ...any) {
			said = fmt.Sprintf(format, args...)
			before.Close()
		})
		must(t, err)
		defer next.Close()
		if next.Dir != before.Dir || said != "3 changes left" {
			t.Errorf("got %s, want %s; said %q", next.Dir, before.Dir, said)
		}

		beside, said := take(t, cache, "/none/a", false) // next does not end, and has no mount here
		defer beside.Close()
		if beside.Dir == next.Dir || !strings.Contains(said, "starts without its cache and pending changes, which are in "+next.Dir) {
			t.Errorf("the second mount has %s, the first %s; said %q", beside.Dir, next.Dir, said)
		}
	})
}

func TestOnlyAFolderThatNeverServedIsRemoved(t *testing.T) {
	r := Request{Source: "s3://b", Point: "/none/a", Cache: t.TempDir()}
	fail := func() (left int) {
		f, err := Take(t.Context(), r, Identity{Text: "b"}, t.Logf)
		must(t, err)
		f.Close()
		entries, err := os.ReadDir(r.Cache)
		must(t, err)
		return len(entries)
	}
	if fail() != 0 {
		t.Error("a first start that failed has left a folder")
	}
	f, _ := take(t, r.Cache, r.Point, true)
	f.Close()
	must(t, os.WriteFile(filepath.Join(f.Dir, recordFile), []byte("{torn"), 0o600))
	if fail() != 1 || !readRecord(f.Dir).Pending {
		t.Errorf("a later start that failed has forgotten the changes: %+v", readRecord(f.Dir))
	}
}

func TestTakeRefuses(t *testing.T) {
	cache := t.TempDir()
	f, _ := take(t, cache, "/none/a", false)
	f.Close()
	must(t, os.Chmod(f.Dir, 0o755))
	for dir, says := range map[string]string{cache: "is not private", filepath.Join(f.Dir, recordFile): "name another one by --cache"} {
		if _, err := Take(t.Context(), Request{Source: "s3://b", Point: "/none/a", Cache: dir}, Identity{Text: "b"}, t.Logf); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, want %q", dir, err, says)
		}
	}
}

func TestDefaultSize(t *testing.T) {
	for free, want := range map[int64]int64{0: 16 << 20, 3<<30 + 5: 1536 << 20, 49 << 30: 24 << 30, 1 << 50: 100 << 30} {
		if got := defaultSize(free); got != want {
			t.Errorf("with %d free: %d, want %d", free, got, want)
		}
	}
}
