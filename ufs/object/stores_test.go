package object

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/need"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

func TestObjectsThatTheStoreUnpacks(t *testing.T) {
	const stored = "the stored bytes"
	google := func(h http.Header) { h.Set("X-Goog-Stored-Content-Encoding", "gzip") }
	weaken := func(h http.Header) { h.Set("ETag", `W/"e"`) }
	for name, store := range map[string]struct {
		spoils   func(accepts bool) bool // it sends other bytes
		header   func(h http.Header, accepts bool)
		requests int32 // of two reads and a HEAD; 0: reads fail
	}{
		"Amazon": {func(bool) bool { return false }, func(h http.Header, _ bool) { h.Set("Content-Encoding", "gzip") }, 3},
		"R2": {func(accepts bool) bool { return !accepts }, func(h http.Header, accepts bool) {
			if h.Set("Content-Encoding", "gzip"); !accepts {
				h.Del("Content-Encoding")
				weaken(h)
			}
		}, 6},
		"Google": {func(accepts bool) bool { return !accepts }, func(h http.Header, accepts bool) {
			if google(h); accepts {
				h.Set("Content-Encoding", "gzip")
			}
		}, 6},
		"weak ETags, and a proxy that compresses": {func(accepts bool) bool { return accepts }, func(h http.Header, accepts bool) {
			if weaken(h); accepts {
				h.Set("Content-Encoding", "gzip")
			}
		}, 5},
		"always, and says so": {func(bool) bool { return true }, func(h http.Header, _ bool) { google(h) }, 0},
		"always":              {func(bool) bool { return true }, func(h http.Header, _ bool) { weaken(h) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var asked atomic.Int32
			u := serve(t, func(w http.ResponseWriter, r *http.Request) {
				asked.Add(1)
				accepts := r.Header.Get("Accept-Encoding") == "gzip"
				w.Header().Set("ETag", `"e"`)
				w.Header().Set("Expires", "0")
				w.Header().Set("Last-Modified", "Sat, 03 Feb 2024 04:05:16 GMT")
				if store.header(w.Header(), accepts); store.spoils(accepts) {
					w.(http.Flusher).Flush()
					io.WriteString(w, "other bytes, and more of them")
					return
				}
				if w.Header().Set("Content-Length", strconv.Itoa(len(stored))); r.Header.Get("Range") != "" {
					w.Header().Set("Content-Length", "12")
					w.Header().Set("Content-Range", "bytes 4-15/16")
					w.WriteHeader(http.StatusPartialContent)
					io.WriteString(w, stored[4:])
					return
				}
				io.WriteString(w, stored)
			}, Options{})
			for _, off := range []int64{0, 4} {
				got, err := ufstest.Read(t.Context(), u, "f", pin{size: 16, etag: "e"}.version(), off, 16-off)
				if store.requests == 0 && (ufs.Errno(err) != syscall.EIO || len(got) > 0) || store.requests > 0 && (err != nil || string(got) != stored[off:]) {
					t.Errorf("from %d: %q, %v", off, got, err)
				}
			}
			if o, err := u.head(t.Context(), "stat", "f"); store.requests > 0 && (err != nil || o.Size != 16 || asked.Load() != store.requests) {
				t.Errorf("%d bytes, %v, after %d requests", o.Size, err, asked.Load())
			}
		})
	}
}

// A tree is passed on before its end while it keeps an order. One that leaves it too late fails, once.
func TestOrderOfALargeTree(t *testing.T) {
	need.Long(t, "uses much processor time")
	t.Parallel()
	for name, test := range map[string]struct {
		last  []string // behind a/00000 and so on
		fails bool
	}{"by tree": {[]string{"a-b/x", "c"}, false}, "none": {[]string{"b/x", "a/late"}, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// A listing asks for a page ahead. The last one is held back, so a listing that waits for it fails at its timeout.
			passedOn, passOn := context.WithCancel(t.Context())
			defer passOn()
			u := serve(t, func(w http.ResponseWriter, r *http.Request) {
				var page strings.Builder
				at, _ := strconv.Atoi(r.URL.Query().Get("continuation-token"))
				if at == trialKeys {
					<-passedOn.Done()
					page.WriteString("<Contents><Key>" + strings.Join(test.last, "</Key></Contents><Contents><Key>") + "</Key></Contents>")
				} else {
					for i := range mostKeys {
						fmt.Fprintf(&page, "<Contents><Key>a/%05d</Key></Contents>", at+i)
					}
					fmt.Fprintf(&page, "<IsTruncated>true</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", at+mostKeys)
				}
				io.WriteString(w, "<ListBucketResult>"+page.String()+"</ListBucketResult>")
			}, Options{IdleTimeout: time.Minute})
			var failure error
			for info, err := range u.ListAll(t.Context(), "") {
				if failure = err; info.Name == "a" {
					passOn()
				}
			}
			if passedOn.Err() == nil {
				t.Fatalf("nothing was passed on before the last page: %v", failure)
			}
			if (failure != nil) != test.fails || ufs.Retryable(failure) != test.fails {
				t.Fatalf("it ended with %v", failure)
			}
			if n := len(ufstest.Tree(t, u, "")); n != trialKeys+4 {
				t.Errorf("%d entries", n)
			}
		})
	}
}

func TestDirectoryBucketIsRefused(t *testing.T) {
	_, err := New(Options{Endpoint: "localhost", Bucket: "data--use1-az4--x-s3"})
	if ufs.Errno(err) != syscall.EINVAL || !strings.Contains(err.Error(), "directory buckets") {
		t.Error(err)
	}
}
