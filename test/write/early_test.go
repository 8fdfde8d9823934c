package write

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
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

func TestEarlyUploads(t *testing.T) {
	t.Parallel()
	data := randomBytes(1, 20*mib+5)
	edited := slices.Concat([]byte("header"), data[6:])
	for name, then := range map[string]func(*testing.T, *farBucket, *draft.File){
		"closed": func(t *testing.T, b *farBucket, d *draft.File) {
			b.want("f", nil, 0)
			b.close(d)
			b.flush()
			b.want("f", data, 1)
			if b.wantSent(len(data)); b.Asked(standin.Complete) != 1 {
				t.Errorf("%d uploads were completed", b.Asked(standin.Complete))
			}
		},
		"header": func(t *testing.T, b *farBucket, d *draft.File) {
			longer := slices.Concat(edited, data[:4*mib])
			succeeds(t, writeOn(d, edited[:6], 0), writeOn(d, longer, len(data)))
			b.awaitSent(24 * mib)
			b.close(d)
			b.flush()
			b.want("f", longer, 1)
			b.wantSent(len(longer) + mib)
		},
		"cut and extended": func(t *testing.T, b *farBucket, d *draft.File) {
			succeeds(t, d.Truncate(17*mib+1), d.Truncate(19*mib))
			b.close(d)
			b.flush()
			b.want("f", slices.Concat(data[:17*mib+1], make([]byte, 2*mib-1)), 1)
		},
		"renamed": func(t *testing.T, b *farBucket, d *draft.File) {
			b.close(d)
			succeeds(t, b.fs.Rename(t.Context(), "/b/f", "/b/g"))
			b.flush()
			b.want("f", nil, 1)
			b.want("g", data, 1)
			b.wantSent(len(data))
		},
		"moved as soon as it is complete": func(t *testing.T, b *farBucket, d *draft.File) {
			release := b.holdLeader(func(r standin.Request) bool { return r.Op == standin.Complete })
			b.close(d)
			succeeds(t, b.fs.Rename(t.Context(), "/b/f", "/b/g"))
			time.Sleep(2 * time.Second)
			release()
			time.Sleep(200 * time.Millisecond)
			b.want("g", data, 1)
		},
		"renamed while open": func(t *testing.T, b *farBucket, d *draft.File) {
			succeeds(t, b.fs.Rename(t.Context(), "/b/f", "/b/g"))
			b.close(d)
			b.flush()
			b.want("f", nil, 1)
			b.want("g", data, 1)
			b.wantSent(len(data))
		},
		"first name used again": func(t *testing.T, b *farBucket, d *draft.File) {
			succeeds(t, b.fs.Rename(t.Context(), "/b/f", "/b/g"))
			b.close(b.open("f", []byte("next")))
			b.close(d)
			b.flush()
			b.want("f", []byte("next"), 2) // the first write tests the condition
			b.want("g", data, 1)
		},
		"completion confirmed falsely": func(t *testing.T, b *farBucket, d *draft.File) {
			b.crashOnce()
			b.close(d)
			b.flush()
			b.want("f", data, 1)
		},
		"completion confirmed falsely to a new leader": func(t *testing.T, b *farBucket, d *draft.File) {
			b.crashOnce()
			b.close(d)
			for b.crashes.Load() {
				time.Sleep(time.Millisecond)
			}
			b.cluster.StopMaster(0)
			b.cluster.StartMaster(0)
			b.flush()
			b.want("f", data, 1)
		},
		"given a time": func(t *testing.T, b *farBucket, d *draft.File) {
			d.SetTime(time.Unix(1234, 0))
			b.close(d)
			b.flush()
			b.want("f", data, 2)
			if got := b.Objects()["f"].Header.Get("X-Amz-Meta-Mtime"); !strings.HasPrefix(got, "1234") {
				t.Errorf("the object's time is %q", got)
			}
			b.wantSent(len(data))
		},
		"removed": func(t *testing.T, b *farBucket, d *draft.File) {
			b.close(d)
			succeeds(t, b.fs.Remove(t.Context(), "/b/f", client.RemoveOptions{}))
			b.flush()
			if b.want("f", nil, 0); b.Uploads() > 0 {
				t.Error("an upload has outlasted the flush")
			}
		},
		"silent writer": func(t *testing.T, b *farBucket, d *draft.File) {
			wait.Until(t, "the upload is aborted", func() bool { return b.Uploads() == 0 })
			b.close(d)
			b.flush()
			b.want("f", data, 2) // the leader has stored what was published
		},
		"new leader": func(t *testing.T, b *farBucket, d *draft.File) {
			b.close(d)
			b.cluster.StopMaster(0)
			b.cluster.StartMaster(0)
			b.flush()
			b.want("f", data, 1)
		},
		"refused parts": func(t *testing.T, b *farBucket, d *draft.File) {
			longer := slices.Concat(data, data[:4*mib])
			b.refuse(standin.Part)
			succeeds(t, writeOn(d, longer, len(data)))
			time.Sleep(500 * time.Millisecond)
			b.setFault(nil)
			b.close(d)
			b.flush()
			b.want("f", longer, 1)
			b.wantSent(len(longer))
		},
		"another program": func(t *testing.T, b *farBucket, d *draft.File) {
			b.Put("f", []byte("theirs"))
			b.close(d)
			b.awaitParked()
			b.want("f", []byte("theirs"), 0)
			same(t, b.fs, "/b/f", data)
		},
		"another host": func(t *testing.T, b *farBucket, d *draft.File) {
			other, both := draft.New(b.cluster.Client(), draft.Options{Dir: t.TempDir()}).Open(stat(t, b.fs, "/b/f")), slices.Concat(data, data[:mib])
			succeeds(t, writeOn(other, both, len(data)))
			b.close(other)
			b.close(d)
			b.flush()
			b.want("f", both, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
				d := b.open("f", data)
				b.awaitSent(20 * mib)
				then(t, b, d)
			})
		})
	}
}

// Parts that nobody waits for do not hold up a file that is closed.
func TestClosedFileGoesBeforeEarlyParts(t *testing.T) {
	withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
		data := randomBytes(1, 40*mib)
		b.proveConditions()
		held, release := b.hold(standin.Part)
		defer release()
		defer b.open("f", data).Close()
		<-held
		b.close(b.open("photo", data[:mib]))
		time.Sleep(2 * time.Second)
		b.want("photo", data[:mib], 1)
	})
}

// holdLeader has some of the leader's requests wait until they are released.
func (b *farBucket) holdLeader(holds func(standin.Request) bool) (release func()) {
	released := make(chan struct{})
	b.setFault(func(r standin.Request, ofLeader bool) (*http.Response, error) {
		if ofLeader && holds(r) {
			<-released
		}
		return nil, nil
	})
	return func() { close(released) }
}

// Parts leave while the bucket still lacks the directories of their file, which may be moved or removed meanwhile.
func TestUploadPassesItsNewDirectories(t *testing.T) {
	t.Parallel()
	data := randomBytes(1, 20*mib+5)
	for name, c := range map[string]struct {
		from, to string // of a rename; a removal has no to
		want     []string
	}{
		"kept":        {want: []string{"d/", "d/e/", "d/e/f"}},
		"outer moved": {"/b/d", "/b/x", []string{"x/", "x/e/", "x/e/f"}},
		"inner moved": {"/b/d/e", "/b/x", []string{"d/", "x/", "x/f"}},
		"file moved":  {"/b/d/e/f", "/b/f", []string{"d/", "d/e/", "f"}},
		"removed":     {from: "/b/d"},
	} {
		for _, closed := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", closed ", closed), func(t *testing.T) {
				withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
					release := b.holdLeader(func(r standin.Request) bool { return r.Op == standin.Put && r.Key == "d/" })
					succeeds(t, b.fs.Mkdir(t.Context(), "/b/d", client.MkdirOptions{}), b.fs.Mkdir(t.Context(), "/b/d/e", client.MkdirOptions{}))
					d := b.open("d/e/f", data)
					if b.awaitSent(20 * mib); closed {
						b.close(d)
					}
					time.AfterFunc(time.Second, release)
					if c.to != "" {
						succeeds(t, b.fs.Rename(t.Context(), c.from, c.to))
					} else if c.from != "" {
						succeeds(t, b.fs.Remove(t.Context(), c.from, client.RemoveOptions{Recursive: true}))
					}
					if !closed {
						b.close(d)
					}
					b.flush()
					keys := slices.DeleteFunc(slices.Sorted(maps.Keys(b.Objects())), func(key string) bool { return strings.Contains(key, ".goosefs") })
					if !slices.Equal(keys, c.want) {
						t.Fatalf("the bucket has %q, want %q", keys, c.want)
					}
					if len(keys) > 0 {
						b.want(keys[len(keys)-1], data, 1)
					}
				})
			})
		}
	}
}

// A new directory waits a moment for its rename, but not while many bytes wait for it.
func TestBacklogHurriesItsDirectories(t *testing.T) {
	withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
		succeeds(t, b.fs.Mkdir(t.Context(), "/b/d", client.MkdirOptions{}), b.fs.Mkdir(t.Context(), "/b/d/e", client.MkdirOptions{}))
		data := make([]byte, 8*mib)
		for i := range 8 {
			if b.Objects()["d/"] != nil {
				t.Fatalf("the directory was stored for only %d files", i)
			}
			b.close(b.open(fmt.Sprint("d/e/", i), data))
		}
		time.Sleep(100 * time.Millisecond)
		if b.Objects()["d/e/"] == nil {
			t.Error("the directories still wait")
		}
		b.flush()
	})
}

func TestFilesLargerThanTheCache(t *testing.T) {
	t.Parallel()
	const cache = 12 * mib
	old, data := []byte("old"), randomBytes(1, 3*cache+5)
	for name, then := range map[string]func(*testing.T, *farBucket, *draft.File){
		"closed": func(t *testing.T, b *farBucket, d *draft.File) {
			edited := slices.Concat([]byte("header"), data[6:])
			succeeds(t, writeOn(d, edited[:6], 0))
			b.close(d)
			b.want("f", edited, 1)
			b.wantSent(len(data) + mib)
			same(t, b.fs, "/b/f", edited)
		},
		"given up": func(t *testing.T, b *farBucket, d *draft.File) {
			d.Close()
			b.flush()
			b.want("f", old, 0)
		},
		"new leader and worker": func(t *testing.T, b *farBucket, d *draft.File) {
			b.awaitSent(3 * cache)
			b.cluster.StopWorker(0)
			b.cluster.StopMaster(0)
			b.cluster.StartMaster(0)
			b.cluster.StartWorker(0)
			b.close(d)
			b.want("f", data, 1)
		},
		"renamed while open": func(t *testing.T, b *farBucket, d *draft.File) {
			succeeds(t, b.fs.Rename(t.Context(), "/b/f", "/b/g"))
			b.close(d)
			b.flush()
			b.want("f", nil, 0) // its old object has left the key, so the upload is begun anew
			b.want("g", data, 2)
		},
		"completion confirmed falsely": func(t *testing.T, b *farBucket, d *draft.File) {
			b.crashOnce()
			b.close(d)
			b.want("f", data, 1)
		},
		"aborted by hand": func(t *testing.T, b *farBucket, d *draft.File) {
			b.abortUpload()
			b.close(d)
			b.want("f", data, 1)
		},
		"another program": func(t *testing.T, b *farBucket, d *draft.File) {
			defer d.Close()
			b.Put("f", []byte("theirs"))
			if d.Publish(t.Context(), "") == nil {
				t.Error("the close has succeeded")
			}
			b.want("f", []byte("theirs"), 0)
		},
		"refused parts": func(t *testing.T, b *farBucket, d *draft.File) {
			defer d.Close()
			b.refuse(standin.Part)
			wants(t, d.Publish(t.Context(), ""), syscall.ENOSPC, "does not take it")
			b.want("f", old, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFarBucket(t, "amazon", rolestest.Options{Quota: cache}, func(t *testing.T, b *farBucket) {
				b.Put("f", old)
				d := b.open("f", data)
				b.awaitSent(cache)
				b.want("f", old, 0)
				same(t, b.fs, "/b/f", old)
				then(t, b, d)
			})
		})
	}
}

func TestFilesLargerThanTheCacheAndTheDisk(t *testing.T) {
	need.Root(t)
	t.Parallel()
	data := randomBytes(1, 40*mib+5)
	for name, then := range map[string]func(*testing.T, *farBucket, *draft.File, string){
		"header": func(t *testing.T, b *farBucket, d *draft.File, _ string) {
			succeeds(t, writeOn(d, []byte("header"), 0))
			b.close(d)
			b.want("f", slices.Concat([]byte("header"), data[6:]), 1)
		},
		"read back": func(t *testing.T, b *farBucket, d *draft.File, _ string) {
			got := make([]byte, 100)
			if _, err := d.ReadAt(t.Context(), got, 2*mib); err != nil || !bytes.Equal(got, data[2*mib:][:100]) {
				t.Errorf("it reads other bytes: %v", err)
			}
			b.close(d)
			b.want("f", data, 1)
		},
		"changed in the middle": func(t *testing.T, b *farBucket, d *draft.File, _ string) {
			edited := slices.Concat(data[:2*mib], []byte("middle"), data[2*mib+6:])
			succeeds(t, writeOn(d, edited[:2*mib+6], 2*mib))
			b.close(d)
			b.flush()
			b.want("f", edited, 2)
		},
		"renamed here": func(t *testing.T, b *farBucket, d *draft.File, _ string) {
			succeeds(t, b.fs.Rename(t.Context(), "/b/f", "/b/g"))
			b.close(d)
			b.flush()
			b.want("g", data, 1)
		},
		"upload lost": func(t *testing.T, b *farBucket, d *draft.File, _ string) {
			defer d.Close()
			b.crashOnce()
			wants(t, d.Publish(t.Context(), ""), syscall.ENOSPC, "has lost its upload")
			time.Sleep(2 * time.Second)
			_, err := d.ReadAt(t.Context(), make([]byte, 1), 2*mib)
			wants(t, err, syscall.EIO, "larger than the cache")
			b.want("f", []byte("old"), 0)
		},
		"aborted by hand": func(t *testing.T, b *farBucket, d *draft.File, _ string) {
			defer d.Close()
			b.abortUpload()
			parts := b.Asked(standin.Part)
			wants(t, d.Publish(t.Context(), ""), syscall.EIO, "the upload is lost")
			if vain := b.Asked(standin.Part) - parts; vain > 200 {
				t.Errorf("%d parts were sent in vain", vain)
			}
			b.want("f", []byte("old"), 0)
		},
		"next process": func(t *testing.T, b *farBucket, d *draft.File, dir string) {
			defer d.Close()
			b.awaitSent(40 * mib)
			next := draft.New(b.cluster.Client(), draft.Options{})
			succeeds(t, next.Resume(dir, map[int64]bool{d.Number(): true}))
			defer next.End()
			resumed, longer := next.Number(d.Number()), slices.Concat(data, data[:2*mib])
			succeeds(t, writeOn(resumed, longer, len(data)))
			b.close(resumed)
			b.want("f", longer, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := smallDisk(t)
			withFarBucket(t, "amazon", rolestest.Options{Quota: 12 * mib}, func(t *testing.T, b *farBucket) {
				b.Put("f", []byte("old"))
				succeeds(t, b.files.Resume(disk+"/drafts", nil))
				defer b.files.End()
				d := b.open("f", data)
				b.want("f", []byte("old"), 0)
				then(t, b, d, disk+"/drafts")
			})
		})
	}
}
