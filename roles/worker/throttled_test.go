package worker

import (
	"context"
	"io"
	"io/fs"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"
)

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
