package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/ufstest"
)

// site has a directory /d/ with files, one of which has a name in Latin-1.
func site(t *testing.T) (open func(path string, opt Options) *UFS) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/d":
			http.Redirect(w, r, "/d/", http.StatusMovedPermanently)
		case "/d/", "/d/\xb2\xe2/":
			page("<pre>\n<a href=\"caf%E9\">caf\xe9</a>\n<a href=\"%B2%E2/\">\xb2\xe2/</a>\n</pre>\n")(w, r) // as Go's server does
		case "/d/latest.iso":
			http.Redirect(w, r, "/d/a%20b.iso", http.StatusFound)
		case "/d/far.iso":
			http.Redirect(w, r, "/pool/a.iso", http.StatusFound)
		case "/d/a b.iso", "/d/other", "/d/caf\xe9", "/d/\xb2\xe2/caf\xe9":
			copyOf([]byte("hello"), "a", 1)(w, r)
		case "/d/page.html":
			page("<p>Hello")(w, r)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return func(path string, opt Options) *UFS {
		u, err := New(s.URL+path, opt)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { u.Close() })
		return u
	}
}

func wantHello(t *testing.T, u *UFS, dir, name string, entries int) {
	t.Helper()
	all, err := ufstest.Collect(t.Context(), u, dir)
	if err != nil || len(all) != entries {
		t.Fatalf("listed %v, %v", all, err)
	}
	if got, err := ufstest.Read(t.Context(), u, dir+"/"+name, all[name].Version, 1, 4); err != nil || string(got) != "ello" {
		t.Errorf("%s: %q, %v", name, got, err)
	}
}

func TestURLOfOneFile(t *testing.T) {
	open := site(t)
	for path, name := range map[string]string{"/d/a%20b.iso": "a b.iso", "/d/latest.iso": "latest.iso", "/d/caf%E9": "caf%{E9}"} {
		if pins, err := open(path, Options{}).Pin(t.Context()); err != nil || pins[FileOption] != "true" {
			t.Errorf("%s: %v, %v", path, pins, err)
		}
		u := open(path, Options{File: true})
		if root, err := u.Stat(t.Context(), ""); err != nil || !root.Dir {
			t.Errorf("%s: %+v, %v", path, root, err)
		}
		wantHello(t, u, "", name, 1)
		_, err := u.Stat(t.Context(), "other")
		ufstest.WantErrno(t, err, syscall.ENOENT)
		_, err = u.Open(t.Context(), "other", `e5:"a"`, 0, 1)
		ufstest.WantErrno(t, err, syscall.ENOENT)
		_, err = ufstest.Collect(t.Context(), u, name)
		ufstest.WantErrno(t, err, syscall.ENOTDIR)
	}
	for path, text := range map[string]string{"/d": "", "/d/": "", "/d/none": "404", "/d/page.html": "mount the directory above", "/d/far.iso": MirrorsOption} {
		u := open(path, Options{})
		if pins, err := u.Pin(t.Context()); err != nil || pins != nil {
			t.Errorf("%s: %v, %v", path, pins, err)
		}
		if _, err := u.Stat(t.Context(), ""); (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
			t.Errorf("%s: want %q in: %v", path, text, err)
		}
	}
	_, err := open("/d", Options{File: true}).Stat(t.Context(), "")
	ufstest.WantErrno(t, err, syscall.EISDIR)
	_, err = New("http://h/d/", Options{File: true})
	ufstest.WantErrno(t, err, syscall.EINVAL)
}

func TestNamesThatAreNotUTF8(t *testing.T) {
	open := site(t)
	wantHello(t, open("/d/", Options{}), "", "caf%{E9}", 2)
	wantHello(t, open("/d/", Options{}), "%{B2E2}", "caf%{E9}", 2)
	wantHello(t, open("/d/%B2%E2/", Options{}), "", "caf%{E9}", 2)
}
