package proxy

import (
	"context"
	"fmt"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// watched is a source that calls after when it has looked up a name, with the last part of that.
type watched struct {
	ufs.UFS
	ufs.Changer
	after func(ctx context.Context, name string) error
}

func (w watched) Stat(ctx context.Context, name string) (ufs.Info, error) {
	info, err := w.UFS.Stat(ctx, name)
	if failed := w.after(ctx, path.Base(name)); failed != nil {
		return ufs.Info{}, failed
	}
	return info, err
}

func watching(after func(context.Context, string) error) rolestest.Options {
	return rolestest.Options{OpenUFS: func(uri string, options map[string]string) (ufs.UFS, string, error) {
		u, kind, err := scheme.Open(uri, options)
		changer, _ := u.(ufs.Changer)
		return watched{u, changer, after}, kind, err
	}}
}

func writingThrough(o *Options) { o.Writes = client.CacheThrough }

// outside is another program that writes a key to the store.
func (s *stand) outside(key string) {
	s.t.Helper()
	s.must(os.WriteFile(s.stored(key), []byte("another program's"), 0o644))
}

func (s *stand) stores(key, want string) bool {
	got, _ := os.ReadFile(s.stored(key))
	return string(got) == want
}

func TestPutReplacesWhatOthersWrote(t *testing.T) {
	async := start(t, rolestest.Options{})
	s, large := async.another(writingThrough), noise(1, bufferSize+1)
	s.do("PUT /bkt/changed", "old").ok()
	s.do("GET /bkt", "").ok()
	for _, key := range []string{"changed", "large", "copy", "parts"} {
		s.outside(key)
	}
	s.do("PUT /bkt/changed", "ours").ok()
	s.do("PUT /bkt/large", large).ok()
	s.do("PUT /bkt/copy", "", "X-Amz-Copy-Source: bkt/changed").ok()
	s.upload("parts").add(1, "ours").complete().ok()
	for key, want := range map[string]string{"changed": "ours", "large": large, "copy": "ours", "parts": "ours"} {
		if !s.stores(key, want) {
			t.Errorf("the store has another version of %s", key)
		}
	}
	try := 0
	wait.Until(s.t, "a put that does not wait replaces it too", func() bool { // on a busy host its look may take too long
		try++
		key := fmt.Sprint("async", try)
		s.outside(key)
		async.do("PUT /bkt/"+key, "ours").ok()
		return s.fs.Flush(t.Context(), "/bkt/"+key, nil) == nil && s.stores(key, "ours")
	})
}

func TestWriterThatComesAfterTheLook(t *testing.T) {
	var armed atomic.Pointer[stand]
	s := start(t, watching(func(_ context.Context, name string) error {
		if name == "k" || name == "async" {
			if s := armed.Swap(nil); s != nil {
				return os.WriteFile(s.stored(name), []byte("theirs"), 0o644)
			}
		}
		return nil
	}), writingThrough)
	s.do("GET /bkt", "").ok()
	armed.Store(s)
	a := s.do("PUT /bkt/k", "ours")
	if a.fails(s3api.OperationAborted); !strings.Contains(a.body, "goosefs fs resolve /bkt/k") || !s.stores("k", "theirs") {
		t.Errorf("the answer is %s; the store has their version: %v", a.body, s.stores("k", "theirs"))
	}
	s.do("GET /bkt/k", "").is(200, "ours")

	// A condition is decided by the store with any write type, and the same bytes do not make the file ours.
	async := s.another()
	armed.Store(s)
	async.do("PUT /bkt/async", "theirs", "If-None-Match: *").fails(s3api.PreconditionFailed)
}

func TestReadsFindWhatOthersWrote(t *testing.T) {
	s := start(t, rolestest.Options{})
	s.do("GET /bkt", "").ok()
	s.must(os.Mkdir(s.stored("d"), 0o755))
	for _, key := range []string{"d/get", "head", "from"} {
		s.outside(key)
	}
	s.do("GET /bkt/d/get", "").is(200, "another program's")
	s.do("HEAD /bkt/head", "").ok()
	s.do("PUT /bkt/to", "", "X-Amz-Copy-Source: bkt/from").ok()
	if got := s.store()["to"]; got != "another program's" {
		t.Errorf("the copy has %q", got)
	}
}

func TestSickSourceHoldsNoRequest(t *testing.T) {
	healed := make(chan struct{})
	s := start(t, watching(func(ctx context.Context, name string) error {
		select {
		case <-healed:
			return nil
		default:
		}
		switch name {
		case "down":
			return syscall.EIO
		case "slow":
			select {
			case <-healed:
			case <-ctx.Done():
			}
		}
		return nil
	}), func(o *Options) { o.lookFor = 100 * time.Millisecond })
	s.do("GET /bkt", "").ok()
	for _, key := range []string{"down", "slow"} {
		s.do("GET /bkt/"+key, "").fails(s3api.NoSuchKey)
		s.do("PUT /bkt/"+key, key).ok()
	}
	close(healed)
	wait.Until(s.t, "the store has both", func() bool {
		return s.fs.Flush(t.Context(), "/", nil) == nil && s.stores("down", "down") && s.stores("slow", "slow")
	})
}

func TestPutRespectsTheModeOfWhatItFinds(t *testing.T) {
	s := start(t, rolestest.Options{Permissions: true}, writingThrough)
	s.must(s.fs.Chmod(t.Context(), "/", 0o755))
	s.must(s.fs.Chmod(t.Context(), "/bkt", 0o777))
	s.do("GET /bkt", "").ok()
	s.outside("theirs")
	alice := s.as("alice")
	alice.do("PUT /bkt/own", "x").ok()
	alice.do("PUT /bkt/theirs", "x").fails(s3api.AccessDenied)
	if !s.stores("theirs", "another program's") {
		t.Error("the file is replaced")
	}
}

func TestDeleteAndCopyActOnWhatTheStoreHas(t *testing.T) {
	s := start(t, rolestest.Options{})
	through := s.another(writingThrough)
	for _, key := range []string{"replaced", "from", "again"} {
		through.do("PUT /bkt/"+key, "old").ok()
	}
	s.do("GET /bkt", "").ok()
	s.do("DELETE /bkt/again", "").ok() // which may still be pending
	for _, key := range []string{"added", "replaced", "from", "again"} {
		s.outside(key)
	}
	s.do("PUT /bkt/a%20copy", "", "X-Amz-Copy-Source: bkt/from").ok()
	s.do("PUT /bkt/to", "", "X-Amz-Copy-Source: bkt/a+copy").ok()
	for _, key := range []string{"added", "replaced", "from", "again", "a%20copy"} {
		s.do("DELETE /bkt/"+key, "").ok()
	}
	if got := s.store(); len(got) != 1 || got["to"] != "another program's" {
		t.Errorf("the store has %q", got)
	}
}

func TestDeleteFailsWithoutALookAtTheStore(t *testing.T) {
	var sick atomic.Bool
	s := start(t, watching(func(_ context.Context, name string) error {
		if name == "k" && sick.Load() {
			return syscall.EACCES
		}
		return nil
	}))
	s.outside("k")
	s.do("GET /bkt", "").ok()
	sick.Store(true)
	s.do("DELETE /bkt/k", "").fails(s3api.AccessDenied)
	s.do("HEAD /bkt/k", "").ok()
}
