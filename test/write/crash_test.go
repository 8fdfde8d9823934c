package write

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/history"
	"goosefs/test/rolestest"
)

// doomedMount is a mount whose host is about to lose power.
type doomedMount struct {
	*farBucket
	dir    string
	killed *client.FS
	stop   func()
	lease  atomic.Uint64 // of the lock of its file
}

func originOf(name history.Name) func() draft.Origin {
	return func() draft.Origin { return draft.Origin{Point: "/mnt", History: name} }
}

// withDoomedMount has the file /b/f open, which the bucket has as "old bytes".
func withDoomedMount(t *testing.T, test func(*testing.T, *doomedMount, *draft.File)) {
	withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
		b.close(b.open("f", []byte("old bytes")))
		b.flush()
		m := &doomedMount{farBucket: b, dir: t.TempDir() + "/drafts", killed: b.cluster.Client()}
		files := draft.New(m.killed, draft.Options{Origin: originOf("c.1"), LockLease: func(int64) uint64 { return m.lease.Load() }})
		succeeds(t, files.Resume(m.dir, nil))
		defer files.End()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go files.Run(ctx, func(path string, err error) { t.Errorf("%s: %v", path, err) })
		m.stop = cancel
		d := files.Open(stat(t, b.fs, "/b/f"))
		defer d.Close()
		test(t, m, d)
	})
}

// crash returns the folder in which the next mount finds the drafts. Bytes that read "unsynced" have not reached the disk.
func (m *doomedMount) crash() (parent string) {
	m.stop()
	m.killed.Close()
	parent = m.t.TempDir()
	left := filepath.Join(parent, draft.FolderPrefix+"1")
	succeeds(m.t, os.CopyFS(left, os.DirFS(m.dir)))
	names, _ := filepath.Glob(left + "/[0-9]*")
	for _, name := range names {
		edit(m.t, name, func(text []byte) []byte { return bytes.ReplaceAll(text, []byte("unsynced"), make([]byte, 8)) })
	}
	return parent
}

func edit(t *testing.T, name string, change func([]byte) []byte) {
	text, err := os.ReadFile(name)
	succeeds(t, err, os.WriteFile(name, change(text), 0o600))
}

// next starts a mount of a history, and returns what is left in its folder.
func (m *doomedMount) next(ctx context.Context, parent string, name history.Name) (left []string) {
	files := draft.New(m.fs, draft.Options{Origin: originOf(name)})
	files.FreeAbandoned(filepath.Join(parent, draft.FolderPrefix+"1"))
	draft.AbandonAll(parent)
	files.Recover(ctx, parent, "/", func(string) {})
	left, _ = filepath.Glob(parent + "/*")
	return left
}

func writeText(t *testing.T, d *draft.File, text string, off int64) {
	t.Helper()
	_, err := d.WriteAt([]byte(text), off)
	succeeds(t, err)
}

func TestOpenFileOutlivesItsHost(t *testing.T) {
	t.Parallel()
	large := string(randomBytes(1, 5*mib))
	for name, c := range map[string]struct {
		early func(*testing.T, *draft.File)
		want  string
	}{
		"emptied":     {func(t *testing.T, d *draft.File) { succeeds(t, d.Truncate(0)) }, ""},
		"overwritten": {func(t *testing.T, d *draft.File) { succeeds(t, d.Truncate(0)); writeText(t, d, "new", 0) }, "new"},
		"large":       {func(t *testing.T, d *draft.File) { succeeds(t, d.Truncate(0), writeOn(d, []byte(large), 0)) }, large},
		"edited":      {func(t *testing.T, d *draft.File) { writeText(t, d, "OLD", 0) }, "OLD bytes"},
		"edited and appended": {func(t *testing.T, d *draft.File) {
			writeText(t, d, "OLD", 0)
			_, err := d.Append([]byte(", more"), 0)
			succeeds(t, err)
		}, "OLD bytes, more"},
	} {
		t.Run(name, func(t *testing.T) {
			withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
				c.early(t, d)
				time.Sleep(30 * time.Second)
				_, err := d.Append([]byte("unsynced"), 0)
				succeeds(t, err)
				m.flush()
				m.want("f", []byte("old bytes"), 1) // while its writer lives
				if left := m.next(t.Context(), m.crash(), "c.1"); len(left) > 0 {
					t.Errorf("left: %q", left)
				}
				m.flush()
				if got := m.Objects()["f"].Data; string(got) != c.want {
					t.Errorf("the bucket has %d bytes: %.20q", len(got), got)
				}
			})
		})
	}
}

// A saved draft is parked if its disk has changed it, but not if its writer has.
func TestSavedDraftIsVerified(t *testing.T) {
	t.Parallel()
	tail := string(randomBytes(1, 2*mib))
	for name, c := range map[string]struct {
		then func(*testing.T, *draft.File)
		want string // in the bucket
	}{
		"damaged":           {func(*testing.T, *draft.File) {}, "old bytes"},
		"damaged, and more": {func(t *testing.T, d *draft.File) { writeText(t, d, "more", 3*mib) }, "old bytes"},
		"overwritten":       {func(t *testing.T, d *draft.File) { writeText(t, d, "balance=2", 0) }, "balance=2000" + tail},
		"shortened":         {func(t *testing.T, d *draft.File) { succeeds(t, d.Truncate(7)) }, "balance"},
		"overwritten, saved, and damaged": {func(t *testing.T, d *draft.File) {
			writeText(t, d, "balance=1000", 0)
			time.Sleep(30 * time.Second)
		}, "old bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
				succeeds(t, d.Truncate(0), writeOn(d, []byte("balance=1000"+tail), 0))
				time.Sleep(30 * time.Second)
				c.then(t, d)
				parent := m.crash()
				names, _ := filepath.Glob(parent + "/*/[0-9]*")
				for _, name := range names {
					edit(t, name, func(text []byte) []byte {
						return bytes.ReplaceAll(text, []byte("balance=1000"), []byte("balance=9000"))
					})
				}
				left := m.next(t.Context(), parent, "c.1")
				m.flush()
				if got := m.Objects()["f"].Data; string(got) != c.want || (len(left) > 0) != (c.want == "old bytes") {
					t.Errorf("the bucket has %d bytes: %.20q; left: %q", len(got), got, left)
				}
			})
		})
	}
}

func TestSteadyWriterLosesOnlyItsLastSeconds(t *testing.T) {
	withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
		succeeds(t, d.Truncate(0))
		for second := range int64(79) {
			writeText(t, d, "x", second)
			time.Sleep(time.Second)
		}
		m.next(t.Context(), m.crash(), "c.1")
		if length := stat(t, m.fs, "/b/f").Length; length < 79-30 {
			t.Errorf("the file has the bytes of %d s", length)
		}
	})
}

func TestNothingToRecover(t *testing.T) {
	t.Parallel()
	for want, then := range map[string]func(*testing.T, *draft.File){
		"old bytes": func(*testing.T, *draft.File) {}, // the rewrite has just begun
		"new, synced": func(t *testing.T, d *draft.File) {
			time.Sleep(30 * time.Second)
			writeText(t, d, ", synced", 3)
			succeeds(t, d.Sync(t.Context(), ""))
		},
	} {
		t.Run(want, func(t *testing.T) {
			withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
				succeeds(t, d.Truncate(0))
				writeText(t, d, "new", 0)
				then(t, d)
				if left := m.next(t.Context(), m.crash(), "c.1"); len(left) > 0 {
					t.Errorf("left: %q", left)
				}
				same(t, m.fs, "/b/f", []byte(want))
			})
		})
	}
}

// The masters have applied a patch, and the journal ends before their answer.
func TestRecoveryDoesNotRepeatAPatch(t *testing.T) {
	withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
		writeText(t, d, "OLD", 0)
		_, err := d.Append([]byte(", more"), 0)
		time.Sleep(30 * time.Second)
		succeeds(t, err, d.Sync(t.Context(), ""))
		parent := m.crash()
		dir := filepath.Join(parent, draft.FolderPrefix+"1")
		edit(t, dir+"/journal", func(text []byte) []byte {
			at := bytes.LastIndex(text, []byte(`"Doubt"`))
			return text[:at+bytes.IndexByte(text[at:], '\n')+1]
		})
		succeeds(t, os.Remove(dir+"/synced"))
		if left := m.next(t.Context(), parent, "c.1"); len(left) > 0 {
			t.Errorf("left: %q; %v", left, wire.Unaccepted(parent))
		}
		same(t, m.fs, "/b/f", []byte("OLD bytes, more"))
	})
}

func TestDraftThatCannotBeRecoveredIsParked(t *testing.T) {
	t.Parallel()
	for reason, then := range map[string]func(m *doomedMount, dir string){
		"has changed":    func(m *doomedMount, _ string) { m.close(m.open("f", []byte("old bytes"))) },
		"been formatted": func(*doomedMount, string) {},
		"is damaged": func(m *doomedMount, dir string) {
			edit(m.t, dir+"/journal", func(text []byte) []byte { text[len(text)-40] ^= 1; return text })
		},
	} {
		t.Run(reason, func(t *testing.T) {
			withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
				succeeds(t, d.Truncate(0))
				writeText(t, d, "new", 0)
				time.Sleep(30 * time.Second)
				parent, now := m.crash(), history.Name("c.1")
				if then(m, filepath.Join(parent, draft.FolderPrefix+"1")); reason == "been formatted" {
					now = "c.2"
				}
				m.next(t.Context(), parent, now)
				same(t, m.fs, "/b/f", []byte("old bytes"))
				parked := wire.Unaccepted(parent)
				if len(parked) != 1 || !strings.Contains(parked[0].Error(), reason) {
					t.Fatalf("parked: %v", parked)
				}
				kept, _ := filepath.Glob(parked[0].Folder + "/[0-9]*")
				if got, err := os.ReadFile(slices.Max(kept)); string(got) != "new" {
					t.Errorf("the folder has %q; %v", got, err)
				}
			})
		})
	}
}

func TestRecoveryWaitsForItsCluster(t *testing.T) {
	withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
		writeText(t, d, "OLD", 0)
		time.Sleep(30 * time.Second)
		parent := m.crash()
		m.next(t.Context(), parent, "other.1")
		m.cluster.StopMaster(0)
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		if left := m.next(ctx, parent, "c.1"); len(left) != 1 || len(wire.Unaccepted(parent)) > 0 {
			t.Fatalf("left: %q", left)
		}
		m.cluster.StartMaster(0)
		m.cluster.WaitForWorkers(1)
		m.next(t.Context(), parent, "c.1")
		same(t, m.fs, "/b/f", []byte("OLD bytes"))
	})
}

func TestRecoveryWaitsForTheNextHolderOfALock(t *testing.T) {
	withDoomedMount(t, func(t *testing.T, m *doomedMount, d *draft.File) {
		m.lease.Store(5)
		writeText(t, d, "OLD", 0)
		time.Sleep(30 * time.Second)
		parent := m.crash()
		reply, err := m.fs.Lock(t.Context(), client.LockRequest{Path: "/b/f", Session: 6, Exclusive: true, Last: 1})
		if err != nil || reply.Starting {
			t.Fatalf("%+v, %v", reply, err)
		}
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		m.next(ctx, parent, "c.1")
		same(t, m.fs, "/b/f", []byte("old bytes"))
		m.next(t.Context(), parent, "c.1") // nobody renews the lock
		same(t, m.fs, "/b/f", []byte("OLD bytes"))
	})
}
