package writeback

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/metastore"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// denying is a bucket that answers writes below a prefix with an error.
type denying struct {
	mem.Bucket
	prefix string
	err    atomic.Pointer[ufs.Reason]
	begun  atomic.Int32
}

func (d *denying) deny(name string) error {
	if err := d.err.Load(); err != nil && strings.HasPrefix(name, d.prefix) {
		return err
	}
	return nil
}

func (d *denying) PutFile(ctx context.Context, draft ufs.Draft, content []byte) (ufs.Info, error) {
	if err := d.deny(draft.Name); err != nil {
		return ufs.Info{}, err
	}
	return d.Bucket.PutFile(ctx, draft, content)
}

func (d *denying) Begin(ctx context.Context, draft ufs.Draft) (string, error) {
	d.begun.Add(1)
	if err := d.deny(draft.Name); err != nil {
		return "", err
	}
	return d.Bucket.Begin(ctx, draft)
}

func TestWritesFailOnceTheStoreRefusesForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &denying{Bucket: mem.Bucket{UFS: mem.New()}, prefix: "closed/"}
		store.err.Store(&ufs.Reason{Errno: syscall.EACCES, Text: "AccessDenied"})
		s := newStand(t, store)
		want := func(path string, errno error, checks int32) {
			t.Helper()
			_, err := s.Apply(s.ctx, Change{Path: path, Header: s.Header(), Adds: true, Command: func(h metastore.Header) Command {
				return metastore.PublishFile{Header: h, Path: path, Persist: true}
			}})
			if !errors.Is(err, errno) || store.begun.Load() != checks || store.Uploads() != 0 {
				t.Errorf("%s: %v after %d checks, which left %d uploads; want %v after %d", path, err, store.begun.Load(), store.Uploads(), errno, checks)
			}
		}
		s.must(nil, s.mkdir("/closed", false))
		want("/closed/first", nil, 0)
		time.Sleep(busyWait)
		want("/closed/a", syscall.EACCES, 1)
		want("/closed/b", syscall.EACCES, 1)
		want("/open", nil, 2)
		want("/open2", nil, 2)

		time.Sleep(acceptedFor)
		want("/closed/c", syscall.EACCES, 3)
		store.err.Store(&ufs.Reason{Errno: syscall.EACCES, Text: "ExpiredToken", Temporary: true})
		time.Sleep(refusedFor)
		want("/closed/d", nil, 4)
	})
}
