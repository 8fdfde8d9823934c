package web

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/ufstest"
)

// copyOf serves a file as one mirror does: with an ETag of its own.
func copyOf(data []byte, etag string, day int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"`+etag+`"`)
		w.Header().Set("Content-Type", "application/octet-stream")
		http.ServeContent(w, r, "", time.Date(2020, 1, day, 0, 0, 0, 0, time.UTC), bytes.NewReader(data))
	}
}

// redirector lists the file f, and sends each request for any file to the next of its mirrors. next says which that is.
func redirector(t *testing.T, hosts []string, mirrors ...http.HandlerFunc) (u *UFS, next *atomic.Int32) {
	var urls []string
	for _, serve := range mirrors {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Header.Get("Authorization") != "":
				t.Error("a mirror got the password")
			case r.URL.Path == "/pub/d/sub":
				http.Redirect(w, r, "/pub/d/sub/", http.StatusMovedPermanently)
			case r.URL.Path == "/pub/d/f":
				serve(w, r)
			default:
				http.NotFound(w, r)
			}
		}))
		t.Cleanup(s.Close)
		urls = append(urls, s.URL)
	}
	next = new(atomic.Int32)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/d/" {
			page(`<title>Index of /d</title><a href="f">f</a></html>`)(w, r)
			return
		}
		http.Redirect(w, r, urls[int(next.Add(1)-1)%len(urls)]+"/pub"+r.URL.Path, http.StatusFound)
	}))
	t.Cleanup(s.Close)
	opt := Options{Mirrors: hosts}
	opt.Retry.Base = time.Millisecond
	u, err := New(strings.Replace(s.URL, "://", "://ann:CANARY@", 1)+"/d/", opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Close() })
	return u, next
}

func TestMirrors(t *testing.T) {
	data, older := ufstest.Bytes(5000), make([]byte, 5000)
	for name, second := range map[string]http.HandlerFunc{
		"has its own ETag": copyOf(data, "b", 2), "lags behind": copyOf(older, "b", 1), "lacks the file": http.NotFound, "is down": reset,
	} {
		t.Run(name, func(t *testing.T) {
			u, next := redirector(t, []string{"other", "127.0.0.*"}, copyOf(data, "a", 2), second)
			all, err := ufstest.Collect(t.Context(), u, "")
			if err != nil || all["f"].Size != 5000 {
				t.Fatalf("%v, %v", all, err)
			}
			for _, r := range [][2]int64{{0, 5000}, {100, 200}} {
				next.Store(1)
				if got, err := ufstest.Read(t.Context(), u, "f", all["f"].Version, r[0], r[1]); err != nil || !bytes.Equal(got, data[r[0]:r[0]+r[1]]) {
					t.Errorf("%v: %d bytes, %v", r, len(got), err)
				}
			}
		})
	}
}

func TestWhatMirrorsCannotSay(t *testing.T) {
	data, anywhere := ufstest.Bytes(5000), []string{"*"}
	u, _ := redirector(t, anywhere, copyOf(data, "a", 2))
	info, err := u.Stat(t.Context(), "f")
	if err != nil {
		t.Fatal(err)
	}
	if sub, err := u.Stat(t.Context(), "sub"); err != nil || !sub.Dir {
		t.Errorf("a directory: %+v, %v", sub, err)
	}
	_, err = ufstest.Collect(t.Context(), u, "sub")
	ufstest.WantErrno(t, err, syscall.EACCES)
	_, err = u.Stat(t.Context(), "none")
	ufstest.WantErrno(t, err, syscall.ENOENT)

	for text, test := range map[string]struct {
		hosts  []string
		mirror http.HandlerFunc
		errno  syscall.Errno
	}{
		"add 127.0.0.1 or * to the option " + MirrorsOption: {[]string{"*.example.org"}, copyOf(data, "a", 2), syscall.EACCES},
		"404":                             {anywhere, http.NotFound, syscall.EIO},
		"a web page in place of the file": {anywhere, page("Sign in"), syscall.EACCES},
		"the object changed":              {anywhere, copyOf(data, "a", 3), syscall.ESTALE},
	} {
		u, _ := redirector(t, test.hosts, test.mirror)
		_, err := ufstest.Read(t.Context(), u, "f", info.Version, 0, 10)
		ufstest.WantErrno(t, err, test.errno)
		if !strings.Contains(err.Error(), text) {
			t.Errorf("want %q in: %v", text, err)
		}
		for listed, err := range u.List(t.Context(), "") {
			if err != nil || (listed.Omitted == nil) != (test.errno == syscall.ESTALE) {
				t.Errorf("%s: listed %+v, %v", text, listed, err)
			}
		}
	}
}

func TestNoMirrorWithoutHTTPS(t *testing.T) {
	from := &url.URL{Scheme: "https", Host: "h", Path: "/f"}
	for scheme, want := range map[string]bool{"https": true, "http": false, "ftp": false} {
		if err := leave([]string{"*"}, from, from, &url.URL{Scheme: scheme, Host: "m"}); (err == nil) != want {
			t.Errorf("%s: %v", scheme, err)
		}
	}
	for _, pattern := range []string{"https://m", "m:443", "[m"} {
		_, err := New("https://h/", Options{Mirrors: []string{pattern}})
		ufstest.WantErrno(t, err, syscall.EINVAL)
		if !strings.Contains(err.Error(), MirrorsOption) {
			t.Error(err)
		}
	}
}
