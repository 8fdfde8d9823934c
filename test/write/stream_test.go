package write

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/test/wait"
)

const streamCache = 12 * mib

// smallDisk returns a folder with room for 32 MiB.
func smallDisk(t *testing.T) string {
	disk := t.TempDir()
	if err := syscall.Mount("none", disk, "tmpfs", 0, "size=32m"); err != nil {
		t.Skipf("cannot mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	return disk
}

// wantKeys checks all keys of the bucket, but for marks.
func (b *farBucket) wantKeys(want ...string) {
	b.t.Helper()
	if got := slices.DeleteFunc(b.Keys(), func(key string) bool { return strings.HasPrefix(key, ".goosefs-attrs-") }); !slices.Equal(got, want) {
		b.t.Errorf("the bucket has %q, want %q", got, want)
	}
}

// kept returns the bytes that the workers cannot evict.
func (b *farBucket) kept() (bytes int64) {
	workers, err := b.fs.Workers(b.t.Context())
	succeeds(b.t, err)
	for _, w := range workers {
		bytes += w.Tiers[0].Used - w.Tiers[0].Evictable
	}
	return bytes
}

// The file has released most of its bytes when another host changes its name.
func TestUploadFollowsItsFile(t *testing.T) {
	need.Root(t)
	t.Parallel()
	const half = 24 * mib
	data := randomBytes(1, 36*mib+5)
	for name, c := range map[string]struct {
		change   func(ctx context.Context, b *farBucket, other *client.FS) error
		keys     []string // the first is the file's
		versions int
	}{
		"file renamed": {func(ctx context.Context, _ *farBucket, other *client.FS) error {
			return other.Rename(ctx, "/b/run/f", "/b/g")
		}, []string{"g", "run/"}, 1},
		"folder renamed": {func(ctx context.Context, _ *farBucket, other *client.FS) error {
			return other.Rename(ctx, "/b/run", "/b/final")
		}, []string{"final/f", "final/"}, 1},
		"renamed back": {func(ctx context.Context, _ *farBucket, other *client.FS) error {
			return errors.Join(other.Rename(ctx, "/b/run", "/b/final"), other.Rename(ctx, "/b/final", "/b/run"))
		}, []string{"run/f", "run/"}, 1},
		"renamed over a file": {func(ctx context.Context, b *farBucket, other *client.FS) error {
			b.Put("g", []byte("old"))
			_, err := other.Stat(ctx, "/b/g", client.StatOptions{Sync: true})
			return errors.Join(err, other.Replace(ctx, "/b/run/f", "/b/g"), other.Remove(ctx, "/b/run", client.RemoveOptions{}))
		}, []string{"g"}, 1},
		"new leader": {func(ctx context.Context, b *farBucket, other *client.FS) error {
			defer b.cluster.StartMaster(0)
			defer b.cluster.StopMaster(0)
			return other.Rename(ctx, "/b/run", "/b/final")
		}, []string{"final/f", "final/"}, 1},
		"first name used again": {func(ctx context.Context, b *farBucket, other *client.FS) error {
			defer func() { b.close(b.open("run/f", []byte("next"))) }()
			return other.Rename(ctx, "/b/run/f", "/b/g")
		}, []string{"g", "run/", "run/f"}, 2},
		"outage at the close": {func(_ context.Context, b *farBucket, _ *client.FS) error {
			until := time.Now().Add(2 * time.Minute)
			b.setFault(func(r standin.Request, _ bool) (*http.Response, error) {
				if r.Op == standin.Complete && time.Now().Before(until) {
					return nil, syscall.ECONNRESET
				}
				return nil, nil
			})
			return nil
		}, []string{"run/f", "run/"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			disk := smallDisk(t)
			withFarBucket(t, "amazon", rolestest.Options{Quota: streamCache}, func(t *testing.T, b *farBucket) {
				succeeds(t, b.files.Resume(disk+"/drafts", nil), b.fs.Mkdir(t.Context(), "/b/run", client.MkdirOptions{}))
				defer b.files.End()
				defer b.useSession()()
				d := b.open("run/f", nil)
				b.register(d)
				succeeds(t, writeOn(d, data[:half], 0))
				succeeds(t, c.change(t.Context(), b, b.cluster.Client()), writeOn(d, data, half))
				b.close(d)
				same(t, b.fs, "/b/"+c.keys[0], data)
				b.flush()
				b.want(c.keys[0], data, c.versions)
				b.wantKeys(slices.Sorted(slices.Values(c.keys))...)
				again := 2 * mib
				if name == "new leader" { // the receipt of a part in flight is lost with the leader, however much of it was sent
					again += standin.LeastPart
				}
				b.wantSent(len(data) + again)
			})
		})
	}
}

// What is published already becomes parts without passing the mount again.
func TestPublishedBytesBecomeParts(t *testing.T) {
	t.Parallel()
	data := randomBytes(1, 3*streamCache+5)
	for name, c := range map[string]struct {
		write          func(*testing.T, *farBucket, *draft.File)
		versions, sent int
	}{
		"pauses": {func(t *testing.T, b *farBucket, d *draft.File) {
			for at := 0; at < 20*mib; at += 2 * mib {
				succeeds(t, writeOn(d, data[:at+2*mib], at))
				time.Sleep(3 * time.Second)
				if at == 0 {
					same(t, b.fs, "/b/f", data[:2*mib])
				}
			}
		}, 1, len(data)},
		"synced": {func(t *testing.T, b *farBucket, d *draft.File) {
			succeeds(t, writeOn(d, data[:20*mib], 0), d.Sync(t.Context(), ""))
		}, 2, len(data)},
	} {
		t.Run(name, func(t *testing.T) {
			withFarBucket(t, "amazon", rolestest.Options{Quota: streamCache}, func(t *testing.T, b *farBucket) {
				defer b.useSession()()
				d := b.open("f", nil)
				b.register(d)
				c.write(t, b, d)
				succeeds(t, writeOn(d, data, 20*mib))
				b.close(d)
				b.flush()
				b.want("f", data, c.versions)
				b.wantSent(c.sent)
			})
		})
	}
}

func TestKilledMountLeavesNoParts(t *testing.T) {
	t.Parallel()
	for name, free := range map[string]func(*testing.T, *draft.Files, string){
		"next process": func(t *testing.T, next *draft.Files, dir string) {
			succeeds(t, next.Resume(dir, nil), next.End())
		},
		"next mount": func(_ *testing.T, next *draft.Files, dir string) { next.FreeAbandoned(dir) },
		"leader":     nil,
	} {
		t.Run(name, func(t *testing.T) {
			withFarBucket(t, "amazon", rolestest.Options{Quota: streamCache}, func(t *testing.T, b *farBucket) {
				dir, left, killed := t.TempDir(), t.TempDir()+"/left", b.cluster.Client()
				b.files = draft.New(killed, draft.Options{})
				succeeds(t, b.files.Resume(dir, nil))
				defer b.files.End()
				d := b.open("f", randomBytes(1, 2*streamCache))
				defer d.Close()
				b.awaitSent(2 * streamCache)
				_, release := b.hold(standin.Part)
				defer release()
				succeeds(t, writeOn(d, randomBytes(1, 2*streamCache+4*mib), 2*streamCache))
				wait.Until(t, "parts are staged", func() bool { return b.kept() == 4*mib })
				time.Sleep(time.Second) // and the leader knows
				killed.Close()
				if free != nil { // a new leader does not know the parts
					b.cluster.StopMaster(0)
					b.cluster.StartMaster(0)
					b.cluster.WaitForWorkers(1)
					succeeds(t, os.CopyFS(left, os.DirFS(dir)))
					free(t, draft.New(b.fs, draft.Options{}), left)
				}
				wait.Until(t, "the cache is free", func() bool { return b.kept() == 0 })
			})
		})
	}
}

func TestFolderInUseIsNotAbandoned(t *testing.T) {
	withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
		dir, data := t.TempDir(), randomBytes(1, 8*mib)
		succeeds(t, b.files.Resume(dir, nil))
		defer b.files.End()
		d := b.open("f", data)
		time.Sleep(time.Second)
		draft.New(b.fs, draft.Options{}).FreeAbandoned(dir)
		time.Sleep(time.Second)
		b.close(d)
		same(t, b.fs, "/b/f", data)
	})
}

// The store copies what an append leaves alone, and sends no more around a change than a part needs.
func TestUnchangedPartsAreCopied(t *testing.T) {
	t.Parallel()
	old := randomBytes(1, 10*mib+123)
	for name, c := range map[string]struct {
		profile string
		offsets []int
		sent    int
	}{
		"appended":       {"amazon", []int{len(old)}, 6},
		"scattered":      {"amazon", []int{5 * mib, 5*mib + 100, 5*mib + 200}, mib},
		"without copies": {"google", []int{5 * mib}, len(old)},
	} {
		t.Run(name, func(t *testing.T) {
			withFarBucket(t, c.profile, rolestest.Options{}, func(t *testing.T, b *farBucket) {
				b.Put("f", old)
				d, want := b.files.Open(stat(t, b.fs, "/b/f")), slices.Clone(old)
				for _, off := range c.offsets {
					want = slices.Concat(want[:off], []byte("change"), want[min(off+6, len(want)):])
					succeeds(t, writeOn(d, want[:off+6], off))
				}
				b.close(d)
				b.flush()
				b.want("f", want, 1)
				b.wantSent(c.sent)
				if gets := b.Asked(standin.Get); gets > 6 {
					t.Errorf("%d GETs", gets)
				}
			})
		})
	}
}

// The bucket copies a large object by an upload. withFarBucket checks that none is left.
func TestLeaderDiesDuringACopy(t *testing.T) {
	withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
		data, copying := randomBytes(1, 20*mib), make(chan struct{})
		b.close(b.open("f", data))
		b.flush()
		b.setFault(func(r standin.Request, _ bool) (*http.Response, error) {
			if r.Op == standin.Complete {
				close(copying)
				<-r.Context().Done()
			}
			return nil, r.Context().Err()
		})
		succeeds(t, b.fs.Rename(t.Context(), "/b/f", "/b/g"))
		<-copying
		b.setFault(func(standin.Request, bool) (*http.Response, error) { return nil, syscall.ECONNRESET }) // a dead leader aborts nothing
		b.cluster.StopMaster(0)
		if b.Parts()["g"] == 0 {
			t.Error("the copy has no parts")
		}
		b.setFault(nil)
		b.cluster.StartMaster(0)
		b.flush()
		b.want("g", data, 1)
	})
}
