package master_test

import (
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// writesDown is a bucket that takes no PUT before a time.
type writesDown struct {
	*standin.Bucket
	until atomic.Int64
}

func (b *writesDown) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPut && time.Now().UnixNano() < b.until.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return b.Bucket.RoundTrip(r)
}

func TestWriteThroughWaitsUntilTheDeadline(t *testing.T) {
	t.Parallel()
	for key, change := range map[string]func(*testing.T, *lone) error{
		"d/": func(t *testing.T, m *lone) error {
			return m.Mkdir(t.Context(), "/d", client.MkdirOptions{})
		},
		"f": func(t *testing.T, m *lone) error {
			_, err := m.Publish(t.Context(), client.Publication{Path: "/f", Default: client.CacheThrough})
			return err
		},
	} {
		for lasts, stored := range map[time.Duration]bool{45 * time.Second: true, 90 * time.Second: false} {
			synctest.Test(t, func(t *testing.T) {
				b := &writesDown{Bucket: standin.New(standin.Rules{})}
				u, err := object.New(object.Options{URI: "s3://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Transport: b})
				must(t, err)
				m := alone(t, func(o *master.Options) { o.OutageWait = time.Minute }, map[string]ufs.UFS{"mem://root": u})
				b.until.Store(time.Now().Add(lasts).UnixNano())
				err = change(t, m)
				if _, has := b.Objects()[key]; has != stored || (err == nil) != stored {
					t.Errorf("%s in an outage of %v: stored %v, %v", key, lasts, has, err)
				}
			})
		}
	}
}
