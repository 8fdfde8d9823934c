package e2e_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/wait"
)

func TestOneLineWithKeysThatCannotWrite(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	var mayWrite atomic.Bool
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: o.store.Endpoint})
		r.Out.Host = r.In.Host // it is signed
	}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead && !mayWrite.Load() {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer server.Close()
	o.endpoint = server.URL
	write := func(name string) error { return os.WriteFile(o.path("a", name), []byte(name), 0o644) }

	o.expect(o.mounting("a", "-o", "rw"), 0, "these keys cannot write")
	must(t, write("first"))
	o.expect(o.command("fs", "flush", "a"), 1, "are parked")
	if err := write("second"); errnoOf(err) != syscall.EACCES {
		t.Errorf("a write after the refusal: %v", err)
	}
	o.expect(o.command("status", "a"), 1, "the source refuses changes")

	mayWrite.Store(true)
	wait.Until(t, "writes work again", func() bool { return write("third") == nil })
	must(t, write("second")) // its close has failed, which umount reports until the file is written again
	o.expect(o.command("umount", "a"), 0, "")
	for _, name := range []string{"first", "second", "third"} {
		if got, err := o.store.Get(t.Context(), o.bucket, "p/"+name); string(got) != name {
			t.Errorf("the bucket has %q in %s: %v", got, name, err)
		}
	}
}
