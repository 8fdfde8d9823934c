package write

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/object"

	"github.com/minio/minio-go/v7"
)

// farBucket is a cluster in simulated time with a distant bucket at /b, whose parts have 1 MiB.
type farBucket struct {
	*standin.Bucket
	t       *testing.T
	cluster *rolestest.Cluster
	fs      *client.FS
	files   *draft.Files
	session *client.Session // nil: there is none, and no timer runs
	crashes atomic.Bool     // at the next completion

	mu                 sync.Mutex
	fault              farFault
	lines              []*farLine
	versions           map[string]int
	flying, mostFlying int
}

// farFault may hold a request, or answer in place of the bucket.
type farFault func(r standin.Request, ofLeader bool) (*http.Response, error)

// farLine is the way of one process to the bucket.
type farLine struct {
	bucket *farBucket
	leader bool // no worker looks names up
	sent   int64
}

func withFarBucket(t *testing.T, profile string, o rolestest.Options, test func(*testing.T, *farBucket)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &farBucket{Bucket: standin.New(standin.Store(profile)), t: t, versions: map[string]int{}}
		b.Crash = func(standin.Request) bool { return b.crashes.Swap(false) }
		o.Masters, o.Workers, o.BlockSize, o.Quota, o.Simulated, o.NoRoot = max(o.Masters, 1), max(o.Workers, 1), 2*mib, cmp.Or(o.Quota, 256*mib), true, true
		o.OpenUFS = func(uri string, _ map[string]string) (ufs.UFS, string, error) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.lines = append(b.lines, &farLine{bucket: b})
			u, err := object.New(object.ProfileNamed(profile).Apply(object.Options{
				URI: uri, Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Lookup: minio.BucketLookupPath,
				PartSize: standin.LeastPart, Transport: b.lines[len(b.lines)-1],
			}))
			return u, "s3", err
		}
		b.cluster = rolestest.Start(t, o)
		b.fs = b.cluster.ClientOn(0, func(c *client.Config) { c.Writes = client.AsyncThrough })
		b.files = draft.New(b.fs, draft.Options{Dir: t.TempDir()})
		succeeds(t, b.fs.Mount(t.Context(), "/b", "s3://bucket", client.MountOptions{}))
		test(t, b)
		wait.Until(t, "no upload is left", func() bool { return b.Uploads() == 0 })
		time.Sleep(time.Second) // for the calls that give room back
	})
}

type deafMount struct{}

func (deafMount) Changed([]string, []int64, bool) {}
func (deafMount) Settle(context.Context)          {}

// useSession has the files behave as those of a mount, until stop.
func (b *farBucket) useSession() (stop func()) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(b.t.Context())
	b.session = b.fs.NewSession(1, deafMount{})
	b.session.Declare(client.Interest{Root: "/", Directories: func() []string { return nil }})
	b.files.UseSession(b.session)
	running.Go(func() { _ = b.session.Run(ctx) })
	running.Go(func() { b.files.Run(ctx, func(path string, err error) { b.t.Errorf("%s: %v", path, err) }) })
	return func() { cancel(); running.Wait() }
}

// register tells the leader that a file is being written.
func (b *farBucket) register(d *draft.File) {
	b.session.Open(b.t.Context(), d.Number(), nil)
	b.session.OpenForWriting(d.Number())
}

func (l *farLine) RoundTrip(r *http.Request) (*http.Response, error) {
	b, req := l.bucket, standin.Parse(r)
	b.mu.Lock()
	l.leader = l.leader || req.Op == standin.List || req.Op == standin.Head
	fault, leader := b.fault, l.leader
	b.mu.Unlock()
	if fault != nil {
		if answer, err := fault(req, leader); answer != nil || err != nil {
			return answer, err
		}
	}
	before := b.Objects()[req.Key]
	answer, err := b.Bucket.RoundTrip(r)
	changed := b.Objects()[req.Key] != before
	b.mu.Lock()
	if err == nil && (req.Op == standin.Put || req.Op == standin.Part) {
		l.sent += r.ContentLength
	}
	if changed && (req.Op == standin.Put || req.Op == standin.Complete || req.Op == standin.Copy) {
		b.versions[req.Key]++
	}
	b.flying++
	b.mostFlying = max(b.mostFlying, b.flying)
	b.mu.Unlock()
	if req.Op == standin.Part { // a read holds the lock of its file, and simulated time stands still while another goroutine waits for that
		ufs.Sleep(r.Context(), 20*time.Millisecond)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flying--
	return answer, err
}

func (b *farBucket) setFault(f farFault) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fault = f
}

// hold has the workers' requests of a kind wait until they are canceled or released. held is closed at the first.
func (b *farBucket) hold(op standin.Op) (held chan struct{}, release func()) {
	held, released := make(chan struct{}), make(chan struct{})
	first := sync.OnceFunc(func() { close(held) })
	b.setFault(func(r standin.Request, ofLeader bool) (*http.Response, error) {
		if r.Op == op && !ofLeader {
			first()
			select {
			case <-released:
			case <-r.Context().Done():
			}
		}
		return nil, r.Context().Err()
	})
	return held, func() { close(released) }
}

// refuse has the bucket deny the workers' requests of a kind.
func (b *farBucket) refuse(op standin.Op) {
	b.setFault(func(r standin.Request, ofLeader bool) (*http.Response, error) {
		if r.Op != op || ofLeader {
			return nil, nil
		}
		return &http.Response{StatusCode: http.StatusForbidden, Body: io.NopCloser(strings.NewReader("<Error><Code>AccessDenied</Code></Error>")), Request: r.Request}, nil
	})
}

// abortUpload does what an operator or a lifecycle rule may do to the upload of f.
func (b *farBucket) abortUpload() {
	for id := 1; b.Uploads() > 0; id++ {
		b.Bucket.RoundTrip(httptest.NewRequest(http.MethodDelete, fmt.Sprint("http://store.invalid/bucket/f?uploadId=", id), nil))
	}
}

// crashOnce has the bucket lose the upload that is completed next, and confirm the repetition.
func (b *farBucket) crashOnce() { b.crashes.Store(true) }

func (b *farBucket) sent() (all, byLeader int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.lines {
		if all += l.sent; l.leader {
			byLeader += l.sent
		}
	}
	return all, byLeader
}

func (b *farBucket) awaitSent(n int64) {
	b.t.Helper()
	wait.Until(b.t, "the bucket has the parts", func() bool { all, _ := b.sent(); return all >= n })
	time.Sleep(200 * time.Millisecond) // and the mount knows
}

func (b *farBucket) wantSent(most int) {
	b.t.Helper()
	if all, _ := b.sent(); all > int64(most) {
		b.t.Errorf("%d bytes were sent, want at most %d", all, most)
	}
}

// open returns a file that is being written anew, and has data so far. A MiB takes its program a millisecond.
func (b *farBucket) open(name string, data []byte) (d *draft.File) {
	b.t.Helper()
	info, err := b.fs.Stat(b.t.Context(), "/b/"+name, client.StatOptions{})
	if err == nil {
		d = b.files.Open(info)
		err = d.Truncate(0)
	} else {
		d, err = b.files.Create(b.t.Context(), "/b/"+name, 0o644)
	}
	succeeds(b.t, err)
	succeeds(b.t, writeOn(d, data, 0))
	return d
}

func writeOn(d *draft.File, data []byte, from int) (err error) {
	for at := from; at < len(data) && err == nil; at += mib {
		_, err = d.WriteAt(data[at:min(len(data), at+mib)], int64(at))
		time.Sleep(time.Millisecond)
	}
	return err
}

func (b *farBucket) close(d *draft.File) {
	b.t.Helper()
	defer d.Close()
	succeeds(b.t, d.Publish(b.t.Context(), ""))
}

func (b *farBucket) flush() {
	b.t.Helper()
	succeeds(b.t, b.fs.Drain(b.t.Context(), "/b", time.Minute, nil))
}

// want checks an object, and that it was written at most so often. nil is no object.
func (b *farBucket) want(key string, data []byte, versions int) {
	b.t.Helper()
	if o := b.Objects()[key]; (o == nil) != (data == nil) || o != nil && !bytes.Equal(o.Data, data) {
		b.t.Errorf("%s has not the %d wanted bytes; it exists: %t", key, len(data), o != nil)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.versions[key] > versions {
		b.t.Errorf("%s was written %d times, want %d", key, b.versions[key], versions)
	}
}

func (b *farBucket) awaitParked() {
	b.t.Helper()
	wait.Until(b.t, "a change is parked", func() bool {
		backlog, err := b.fs.Backlog(b.t.Context(), "/b", 0)
		return err == nil && backlog.Total().Parked == 1
	})
}
