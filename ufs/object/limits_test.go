package object

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
)

// serve mounts a bucket whose store is a function.
func serve(t *testing.T, store http.HandlerFunc, opt Options) *UFS {
	server := httptest.NewServer(store)
	t.Cleanup(server.Close)
	opt.URI, opt.Bucket, opt.Region, opt.Lookup = "s3://bucket", "bucket", "r", minio.BucketLookupPath
	opt.Endpoint, opt.Plain = strings.TrimPrefix(server.URL, "http://"), true
	u, err := New(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Close() })
	return u
}

// handlerStore is a store in memory, for tests in simulated time.
type handlerStore http.HandlerFunc

func (h handlerStore) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

// TestRequestsOfAFailure: the library repeats nothing on its own account.
func TestRequestsOfAFailure(t *testing.T) {
	for _, status := range []int{429, 500, 503} {
		var asked atomic.Int32
		u := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(status)
		}, Options{Retry: ufs.Retry{Attempts: 3, Base: time.Millisecond}})
		if _, err := ufstest.Read(t.Context(), u, "f", pin{size: 10, etag: "e"}.version(), 0, 10); err == nil || asked.Load() != 3 {
			t.Errorf("%d: %d requests for 3 attempts, %v", status, asked.Load(), err)
		}
	}
}

// TestBusyStore: a store that accepts some requests gets all of them in the end, however many it refuses.
func TestBusyStore(t *testing.T) { synctest.Test(t, testBusyStore) }

func testBusyStore(t *testing.T) {
	var asked atomic.Int32
	data := ufstest.Bytes(10)
	store := handlerStore(func(w http.ResponseWriter, _ *http.Request) {
		if n := asked.Add(1); n > 1 && n < 5 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("ETag", `"e"`)
		w.Header().Set("Last-Modified", "Sat, 03 Feb 2024 04:05:16 GMT")
		w.Header().Set("Content-Length", "10")
		w.Write(data)
	})
	u := mountStandIn(t, store, "", func(o *Options) { o.Retry = ufs.Retry{Attempts: 2, Base: time.Millisecond} })
	defer u.Close()
	for range 2 {
		if got, err := ufstest.Read(t.Context(), u, "f", pin{size: 10, etag: "e"}.version(), 0, 10); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%d bytes, %v, after %d requests", len(got), err, asked.Load())
		}
	}
}

// TestStuckStore: an answer that brings a byte now and then is given up for another one, which goes on where it stood.
func TestStuckStore(t *testing.T) { synctest.Test(t, testStuckStore) }

func testStuckStore(t *testing.T) {
	store := &stuckStore{data: ufstest.Bytes(3000)}
	u := mountStandIn(t, store, "", func(o *Options) {
		o.IdleTimeout, o.Retry = 400*time.Millisecond, ufs.Retry{Base: time.Millisecond}
	})
	defer u.Close()
	got, err := ufstest.Read(t.Context(), u, "f", pin{size: 3000, etag: "e"}.version(), 0, 3000)
	if err != nil || !bytes.Equal(got, store.data) || store.asked.Load() != 2 {
		t.Errorf("%d bytes, %v, after %d requests", len(got), err, store.asked.Load())
	}
}

// stuckStore has one object. Its first answer brings a byte every 20 ms.
type stuckStore struct {
	data  []byte
	asked atomic.Int32
}

func (s *stuckStore) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := handlerStore(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"e"`)
		http.ServeContent(w, r, "", time.Date(2024, 2, 3, 4, 5, 16, 0, time.UTC), bytes.NewReader(s.data))
	}).RoundTrip(r)
	if s.asked.Add(1) == 1 {
		answer.Body = trickle{answer.Body, r.Context()}
	}
	return answer, err
}

// trickle is the body of that answer. It ends with its request.
type trickle struct {
	io.ReadCloser
	request context.Context
}

func (b trickle) Read(p []byte) (int, error) {
	if !ufs.Sleep(b.request, 20*time.Millisecond) {
		return 0, context.Cause(b.request)
	}
	return b.ReadCloser.Read(p[:min(len(p), 1)])
}

// TestRefusedCredentials: the store says of all objects what it says of one.
func TestRefusedCredentials(t *testing.T) {
	for code, source := range map[string]bool{"InvalidAccessKeyId": true, "SignatureDoesNotMatch": true, "AccessDenied": false} {
		u := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/xml")
			w.WriteHeader(http.StatusForbidden)
			io.WriteString(w, "<Error><Code>"+code+"</Code></Error>")
		}, Options{})
		_, err := ufstest.Read(t.Context(), u, "f", pin{size: 10, etag: "e"}.version(), 0, 10)
		ufstest.WantErrno(t, err, syscall.EACCES)
		var reason *ufs.Reason
		if !errors.As(err, &reason) || reason.Source != source {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestCauseOfAnOutageNamesNoKey(t *testing.T) {
	u := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, Options{Retry: ufs.Retry{Attempts: 1}})
	_, lookup := u.Stat(t.Context(), "SECRET")
	_, read := ufstest.Read(t.Context(), u, "SECRET", pin{size: 10, etag: "e"}.version(), 0, 10)
	for _, err := range []error{lookup, read} {
		if cause := ufs.WithoutPath(err); cause == nil || strings.Contains(cause.Error(), "SECRET") || !strings.Contains(cause.Error(), u.Endpoint()) {
			t.Error(cause)
		}
	}
}
