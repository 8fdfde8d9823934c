package e2e_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/wait"
)

// denyWrites puts a proxy before the bucket that refuses the writes for whose paths allowed is false.
func (o *oneLine) denyWrites(allowed func(path string) bool) {
	next, err := url.Parse(o.endpoint)
	must(o.t, err)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(next)
		r.Out.Host = r.In.Host // it is signed
	}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead && !allowed(r.URL.Path) {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	o.t.Cleanup(server.Close)
	o.endpoint = server.URL
}

func (o *oneLine) wantStored(names ...string) {
	o.t.Helper()
	for _, name := range names {
		if got, err := o.store.Get(o.t.Context(), o.bucket, "p/"+name); string(got) != name {
			o.t.Errorf("the bucket has %q in %s: %v", got, name, err)
		}
	}
}

// No change is acknowledged that such keys cannot store, and they work where their policy allows it.
func TestOneLineWithKeysThatCannotWrite(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	var mayWrite atomic.Bool
	o.denyWrites(func(path string) bool { return mayWrite.Load() || strings.Contains(path, "/p/out/") })
	write := func(name string) error { return os.WriteFile(o.path("a", name), []byte(name), 0o644) }

	o.expect(o.command("run", "--cache", "job", "--size", "64M", "-o", "rw", o.source, "b", "--", "sh", "-c", "echo lost >b/result || exit 7"), 7, "grant s3:PutObject")
	o.expect(o.mounting("a", "-o", "rw"), 0, "grant s3:PutObject")
	_, opening := os.Create(o.path("a", "first")) // a shell ignores the error of a close
	_, appending := os.OpenFile(o.path("a", "file"), os.O_WRONLY|os.O_APPEND, 0)
	for what, err := range map[string]error{
		"create": opening, "append": appending, "mkdir": os.Mkdir(o.path("a", "dir"), 0o755), "symlink": os.Symlink("file", o.path("a", "link")), "overwrite": write("file"),
		"rename": os.Rename(o.path("a", "file"), o.path("a", "moved")), "remove": os.Remove(o.path("a", "file")),
	} {
		if errnoOf(err) != syscall.EACCES {
			t.Errorf("%s: %v", what, err)
		}
	}
	must(t, os.MkdirAll(o.path("a", "out", "deep"), 0o755))
	must(t, write("out/deep/allowed"))
	if err := write("second"); errnoOf(err) != syscall.EACCES {
		t.Errorf("a write at the top, after one that was allowed: %v", err)
	}

	mayWrite.Store(true)
	wait.Until(t, "writes work again", func() bool { return write("file") == nil })
	o.expect(o.command("umount", "a"), 0, "")
	o.wantStored("file", "out/deep/allowed")
}

func TestOneLineWithKeysThatAreRevoked(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	var revoked atomic.Bool
	o.denyWrites(func(string) bool { return !revoked.Load() })
	write := func(name string) error { return os.WriteFile(o.path("a", name), []byte(name), 0o644) }

	o.expect(o.mounting("a", "-o", "rw"), 0, "")
	o.put("both", []byte("old"))
	both, err := os.OpenFile(o.path("a", "both"), os.O_WRONLY|os.O_TRUNC, 0)
	must(t, err)
	revoked.Store(true)
	must(t, both.Sync()) // the truncation is pending
	must(t, write("first"))
	o.expect(o.command("fs", "flush", "a"), 1, "are parked")
	if err := write("second"); errnoOf(err) != syscall.EACCES {
		t.Errorf("a write after the refusal: %v", err)
	}
	_, err = both.WriteString("both")
	must(t, errors.Join(err, both.Close())) // or the bucket would get the truncation alone
	o.expect(o.command("status", "a"), 1, "the source refuses changes\n  remedy     PutObject was refused: grant s3:PutObject\n")

	revoked.Store(false)
	wait.Until(t, "writes work again", func() bool { return write("third") == nil })
	o.expect(o.command("umount", "a"), 0, "")
	o.wantStored("first", "both", "third")
}
