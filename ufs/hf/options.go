package hf

import (
	"cmp"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
	"goosefs/ufs/options"
)

const (
	optToken       = "goosefs.underfs.hf.token"
	optEndpoint    = "goosefs.underfs.hf.endpoint"
	optCommit      = "goosefs.underfs.hf.commit"
	optConnections = "goosefs.underfs.hf.connections.max"

	publicHub = "https://huggingface.co"
)

// Options are the options of a mount.
func Options() options.Table {
	return append(options.Table{
		{Name: optToken, Secret: true, Default: "$HF_TOKEN, or the file of hf auth login", Meaning: "access token, for private and gated repositories"},
		{Name: optEndpoint, Default: "$HF_ENDPOINT or " + publicHub, Meaning: "URL of the hub, or of a mirror"},
		{Name: optCommit, Default: "that of the revision", Meaning: "the commit that the mount shows; the master sets it, and it cannot be changed"},
	}, link.LimitOptions("32", optConnections)...)
}

// Pins are those options of a mount that [UFS.Pin] has given.
func Pins(given map[string]string) map[string]string {
	if given[optCommit] == "" {
		return nil
	}
	return map[string]string{optCommit: given[optCommit]}
}

// settings are what options and environment say.
type settings struct {
	endpoint *url.URL // without a slash at the end
	token    token
	pinned   string // a commit, or ""
	limits   link.MountLimits
}

func readSettings(given map[string]string, env func(string) string) (s settings, err error) {
	v := Options().Pick(given)
	usual := cmp.Or(strings.TrimSpace(env("HF_ENDPOINT")), publicHub)
	if s.endpoint = parseEndpoint(v.Or(optEndpoint, usual)); s.endpoint == nil {
		return s, invalid("the hub's address (" + optEndpoint + " or HF_ENDPOINT) is not of the form https://host[:port][/path]")
	}
	if text := v.Or(optToken, ""); text != "" {
		s.token = token{from: "the option " + optToken, text: text}
	} else if own := parseEndpoint(usual); own != nil && fetch.SameOrigin(own, s.endpoint) {
		s.token = environmentToken(env)
	}
	if s.pinned = v.Or(optCommit, ""); s.pinned != "" && !isCommit(s.pinned) {
		return s, invalid("the option " + optCommit + " takes the 40 digits of a commit; name a branch or tag in the URI, after @")
	}
	s.limits, err = link.ReadLimits(v, optConnections)
	s.limits.Connections = cmp.Or(s.limits.Connections, 32)
	return s, err
}

// parseEndpoint is nil for what is no hub's address.
func parseEndpoint(text string) *url.URL {
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil
	}
	return u
}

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
