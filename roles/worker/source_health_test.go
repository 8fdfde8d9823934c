package worker

import (
	"context"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
)

// downSource is a source whose files fail, but for those called good, as long as it is down.
type downSource struct {
	ufs.UFS
	down  atomic.Bool
	asked atomic.Int32 // while it was down
}

func (o *downSource) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	if !o.down.Load() || name == "good" {
		return o.UFS.Open(ctx, name, v, off, n)
	}
	o.asked.Add(1)
	time.Sleep(500 * time.Millisecond) // it has tried several times
	return nil, &fs.PathError{Op: "open", Path: "s3://b/" + name, Err: &ufs.Reason{Errno: syscall.EIO, Text: "connection refused", Temporary: true}}
}

// Reads wait out an outage. After its deadline they fail soon, with the cause, and few ask whether the source is back. Other mounts do not notice.
func TestOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestFills(t, Options{}, blockcache.Options{})
		for id, name := range []string{"f", "g", "good"} {
			b.put(int64(id+1), name, 32*mib)
		}
		b.masters.change(3, func(f *clusterpb.FileSource) { f.MountId = 2 })
		source := &downSource{UFS: b.mem}
		source.down.Store(true)
		b.source.UFS = source
		f, g, good := b.open(1), b.open(2), b.open(3)
		var failed atomic.Int32
		readAll := func() {
			var all sync.WaitGroup
			for i := range int64(10) {
				for _, x := range []*file{f, g} {
					all.Go(func() {
						if _, err := b.read(t.Context(), x, i*2*mib, 4096); err != nil {
							failed.Add(1)
						}
					})
				}
			}
			all.Wait()
		}
		time.AfterFunc(55*time.Second, func() { source.down.Store(false) })
		if _, err := b.read(t.Context(), f, 31*mib, 4096); err != nil {
			t.Errorf("a short outage: %v", err)
		}
		source.down.Store(true)
		b.read(t.Context(), f, 0, 4096)
		source.asked.Store(0)
		for range 8 { // as clients do
			_, err := b.read(t.Context(), f, 0, 4096)
			mustFail(t, err, syscall.EIO, "s3://b/f", "connection refused")
		}
		if n := source.asked.Load(); n > 12 {
			t.Errorf("8 reads of 4 KiB, one after the other, asked the source %d times", n)
		}
		source.asked.Store(0)
		if readAll(); failed.Load() != 20 || source.asked.Load() > 2 {
			t.Errorf("%d of 20 reads failed, the source was asked %d times to find out whether it is back", failed.Load(), source.asked.Load())
		}
		var others sync.WaitGroup
		others.Go(func() { b.read(t.Context(), f, 0, 4096) })
		_, err := b.read(t.Context(), g, 0, 4096)
		mustFail(t, err, syscall.EIO, "connection refused")
		others.Wait()
		if _, err := b.read(t.Context(), good, 0, 4096); err != nil {
			t.Errorf("another mount: %v", err)
		}
		source.down.Store(false)
		if _, err := b.read(t.Context(), f, 0, 4096); err != nil {
			t.Errorf("the source is back: %v", err)
		}
		if readAll(); failed.Load() != 20 {
			t.Errorf("%d reads failed after the source came back", failed.Load()-20)
		}
	})
}

// TestNewCredentialsEndAnOutage: credentials that are refused are looked up again.
func TestNewCredentialsEndAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestFills(t, Options{}, blockcache.Options{})
		b.put(1, "f", mib)
		b.source.misbehave(breaking(0, &fs.PathError{Op: "open", Path: "s3://b/f", Err: &ufs.Reason{Errno: syscall.EACCES, Text: "InvalidAccessKeyId", Source: true}}))
		x := b.open(1)
		for range 4 {
			_, err := b.read(t.Context(), x, 0, 4096)
			mustFail(t, err, syscall.EACCES, "InvalidAccessKeyId")
			time.Sleep(time.Second)
		}
		b.source.misbehave(nil)
		b.masters.change(1, func(f *clusterpb.FileSource) { f.Options = map[string]string{"aws.secretKey": "new"} })
		if _, err := b.read(t.Context(), x, 0, 4096); err != nil {
			t.Errorf("with other credentials: %v", err)
		}
	})
}

// limitedUntil is a source that takes no request before a time, and says so.
type limitedUntil struct {
	ufs.UFS
	end time.Time
}

func (l limitedUntil) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	if left := time.Until(l.end); left > 0 {
		reason := &ufs.Reason{Errno: syscall.EAGAIN, Text: "too many requests", Temporary: true, Busy: true, RetryAfter: left}
		return nil, &fs.PathError{Op: "open", Path: "hf://o/r/" + name, Err: reason}
	}
	return l.UFS.Open(ctx, name, v, off, n)
}

func TestReadsWaitForALimitOfRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newTestFills(t, Options{FillRange: mib, FillConcurrency: 4}, blockcache.Options{})
		b.put(1, "f", 8*mib)
		b.source.UFS = limitedUntil{b.mem, time.Now().Add(5 * time.Minute)}
		f := b.open(1)
		var readers sync.WaitGroup
		for i := range int64(8) { // more than there is memory for
			readers.Go(func() {
				if _, err := b.read(t.Context(), f, i*mib, mib); err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
	})
}

func TestReadsDoNotWaitForADay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newTestFills(t, Options{}, blockcache.Options{})
		b.put(1, "f", mib)
		b.source.UFS = limitedUntil{b.mem, time.Now().Add(24 * time.Hour)}
		_, err := b.read(t.Context(), b.open(1), 0, 4096)
		mustFail(t, err, syscall.EIO, "too many requests")
	})
}

func TestReadsDoNotWaitForEverAtShortPauses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newTestFills(t, Options{}, blockcache.Options{})
		b.put(1, "f", mib)
		reason := &ufs.Reason{Errno: syscall.EACCES, Text: "STS is throttled", Temporary: true, RetryAfter: time.Second}
		b.source.misbehave(breaking(0, &fs.PathError{Op: "open", Path: "s3://b/f", Err: reason}))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		_, err := b.read(ctx, b.open(1), 0, 4096)
		mustFail(t, err, syscall.EACCES, "STS is throttled")
	})
}

func TestErrnoOfAnUploadTellsRefusals(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		reason ufs.Reason
		want   syscall.Errno
	}{
		{ufs.Reason{Errno: syscall.EACCES, Text: "expired keys", Temporary: true}, syscall.EIO},
		{ufs.Reason{Errno: syscall.EACCES, Text: "no right"}, syscall.EACCES},
		{ufs.Reason{Errno: syscall.EIO, Text: "a bad request", Final: true}, syscall.EINVAL},
		{ufs.Reason{Errno: syscall.EFBIG, Text: "too many parts"}, syscall.EFBIG},
		{ufs.Reason{Errno: syscall.ENOSPC, Text: "full"}, syscall.ENOSPC},
	} {
		src := &source{FileSource: &clusterpb.FileSource{Path: "/f"}}
		if got := errnoOf(fillFailed(src, &test.reason)); got != test.want {
			t.Errorf("%s: %v, want %v", test.reason.Text, got, test.want)
		}
	}
}
