package hf

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"goosefs/test/ufstest"
)

func TestWhereTheTokenIs(t *testing.T) {
	type m = map[string]string
	for _, test := range []struct {
		options, env m
		text, file   string
	}{
		{m{optToken: "a"}, m{"HF_TOKEN": "b"}, "a", ""},
		{nil, m{"HF_TOKEN": " b\n", "HUGGING_FACE_HUB_TOKEN": "c", "HOME": "/h"}, "b", ""},
		{nil, m{"HUGGING_FACE_HUB_TOKEN": "c"}, "c", ""},
		{nil, m{"HF_TOKEN_PATH": "~/t", "HF_HOME": "/hf", "HOME": "/h"}, "", "/h/t"},
		{nil, m{"HF_HOME": "/hf", "XDG_CACHE_HOME": "/x"}, "", "/hf/token"},
		{nil, m{"XDG_CACHE_HOME": "/x", "HOME": "/h"}, "", "/x/huggingface/token"},
		{nil, m{"HOME": "/h"}, "", "/h/.cache/huggingface/token"},
		{nil, nil, "", ""},
		{nil, m{"HF_TOKEN": "b", "HF_HUB_DISABLE_IMPLICIT_TOKEN": "true"}, "", ""},
		{nil, m{"HF_TOKEN": "b", "HF_ENDPOINT": "https://mirror.test/"}, "b", ""},
		{m{optEndpoint: publicHub + "/"}, m{"HF_TOKEN": "b"}, "b", ""},
		{m{optEndpoint: "https://other.test"}, m{"HF_TOKEN": "b", "HOME": "/h"}, "", ""},
		{m{optEndpoint: "https://other.test", optToken: "a"}, m{"HF_TOKEN": "b"}, "a", ""},
	} {
		s, err := readSettings(test.options, func(name string) string { return test.env[name] })
		if err != nil || s.token.text != test.text || s.token.file != test.file {
			t.Errorf("%v %v: %+v, %v", test.options, test.env, s.token, err)
		}
	}
}

// The token goes to the hub, also after a redirect within it, and neither to its storage nor to the host in a link.
func TestTokenStaysWithTheHub(t *testing.T) {
	h, data := newHub(t), ufstest.Bytes(5000)
	h.put("f", data)
	h.put("g", nil)
	h.set(func() { h.private, h.perPage = true, 1 })
	u := h.open(t, "hf://o/renamed", optToken, secret)
	wantBytes(t, u, "f", 0, data[:10])
	wantBytes(t, u, "f", 10, data[10:])
	h.set(func() {
		if h.requests["storage"] != 2 || h.tokens["storage"] != 0 || h.tokens["tree"] != 2 {
			t.Errorf("requests %v, with a token %v", h.requests, h.tokens)
		}
	})
}

func TestNoRedirectFromHTTPS(t *testing.T) {
	for _, test := range []struct {
		from, to string
		want     bool
	}{{"https", "https", true}, {"http", "https", true}, {"http", "http", true}, {"https", "http", false}, {"http", "ftp", false}} {
		if got, err := followSecure(nil, &url.URL{Scheme: test.from}, &url.URL{Scheme: test.to}); got != test.want || (err == nil) != got {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

// A login takes effect in a mount that is in use.
func TestTokenFile(t *testing.T) {
	h, file := newHub(t), filepath.Join(t.TempDir(), "token")
	h.set(func() { h.private = true })
	t.Setenv("HF_ENDPOINT", h.URL)
	t.Setenv("HF_TOKEN_PATH", file)
	u := h.open(t, "hf://o/r", optEndpoint, "")
	_, err := u.Pin(t.Context())
	wantError(t, err, syscall.EACCES, "no token was sent (set HF_TOKEN")
	must(t, os.WriteFile(file, []byte(secret+"x"), 0o600))
	_, err = u.Pin(t.Context())
	wantError(t, err, syscall.EACCES, "the token of "+file+" was sent")
	must(t, os.WriteFile(file, []byte(secret+"\n"), 0o600))
	_, err = u.Pin(t.Context())
	must(t, err)
}

func TestGated(t *testing.T) {
	h := newHub(t)
	h.put("f", []byte("x"))
	h.set(func() { h.gated = true })
	u := h.open(t, "hf://datasets/o/r", optToken, secret+"x")
	_, err := u.Pin(t.Context())
	wantError(t, err, syscall.EACCES, "accept its terms at "+h.URL+"/datasets/o/r")
	_, err = read(t, u, "f", 0, 1)
	wantError(t, err, syscall.EACCES, "gated")

	u = h.open(t, "hf://datasets/o/r", optToken, secret)
	_, err = u.Pin(t.Context())
	must(t, err)
	wantBytes(t, u, "f", 0, []byte("x"))
	h.fail("auth-check", 1, answer(http.StatusNotFound, "")) // a mirror
	_, err = u.Pin(t.Context())
	must(t, err)
}
