package hf

import (
	"cmp"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/ufs/link/fetch"
)

// token says where the access token is. The zero value is none.
type token struct {
	from string // for messages
	text string
	file string // read for each request: a login or a renewal takes effect at once
}

// environmentToken looks where the hub's own clients do.
func environmentToken(env func(string) string) token {
	if slices.Contains([]string{"1", "ON", "YES", "TRUE"}, strings.ToUpper(env("HF_HUB_DISABLE_IMPLICIT_TOKEN"))) {
		return token{}
	}
	for _, name := range []string{"HF_TOKEN", "HUGGING_FACE_HUB_TOKEN"} {
		if text := strings.TrimSpace(env(name)); text != "" {
			return token{from: name, text: text}
		}
	}
	below := func(dir, name string) string {
		if dir == "" {
			return ""
		}
		return filepath.Join(dir, name)
	}
	cache := cmp.Or(env("XDG_CACHE_HOME"), below(env("HOME"), ".cache"))
	file := cmp.Or(env("HF_TOKEN_PATH"), below(cmp.Or(env("HF_HOME"), below(cache, "huggingface")), "token"))
	if rest, found := strings.CutPrefix(file, "~/"); found {
		file = below(env("HOME"), rest)
	}
	return token{from: file, file: file}
}

// read is "" if there is no token. A file that cannot be read is none: public repositories need no token.
func (t token) read() string {
	if t.file == "" {
		return t.text
	}
	content, _ := os.ReadFile(t.file)
	return strings.TrimSpace(string(content))
}

// authorize gives the token to the hub, and to no other server.
func (u *UFS) authorize(r *http.Request) {
	if !u.isHub(r.URL) {
		return
	}
	if text := u.token.read(); text != "" {
		r.Header.Set("Authorization", "Bearer "+text)
	}
}

func (u *UFS) isHub(at *url.URL) bool { return fetch.SameOrigin(u.endpoint, at) }
