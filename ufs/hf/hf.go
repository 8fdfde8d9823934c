// Package hf is the under file system of a repository on the Hugging Face hub: a model, a dataset or a space. It is read-only.
//
// # One commit
//
// A UFS shows one commit. It is the one in the URI, or in the option that [UFS.Pin] gives; the master stores that option with
// the mount, so all processes agree on it, also after a restart. A version names its commit, and files are read by that
// commit alone, never by a branch.
//
// A commit never changes, so listings are kept in memory, and Stat looks into the listing of the parent. That a name is absent
// is concluded from a whole listing only, never from a 404: the hub also says that of a repository that the token may not see.
//
// # The token
//
// It is sent to the hub's own scheme, host and port, and to no server that a redirect leads to. A token of the process's
// environment is sent only to the hub of that environment, not to one that an option names.
package hf

import (
	"cmp"
	"context"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
	"goosefs/ufs/options"
)

const dialTimeout = 5 * time.Second

// UFS is one folder of one commit. Make it with New.
type UFS struct {
	settings
	place
	client fetch.Client

	head        atomic.Pointer[commit] // set once, by the first answer
	listings    listings
	interrupted interrupted
	downloads   downloads
}

var (
	_ ufs.UFS    = (*UFS)(nil)
	_ ufs.Flat   = (*UFS)(nil)
	_ ufs.Pinner = (*UFS)(nil)
)

// New opens hf://[datasets/|spaces/]OWNER/NAME[@REVISION][/FOLDER]. It does not connect.
func New(uri string, options map[string]string, rule link.AddressRule) (*UFS, error) {
	u := &UFS{}
	var err error
	if u.place, err = parsePlace(uri); err == nil {
		u.settings, err = readSettings(options, os.Getenv)
	}
	if err == nil && u.pinned != "" && isCommit(u.revision) && u.pinned != u.revision {
		err = invalid("the URI and the option " + optCommit + " name different commits; leave the option out")
	}
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: fetch.Mask(uri), Err: err}
	}
	if u.pinned != "" {
		u.revision = u.pinned
	}
	u.listings.room = listingsRoom
	isListing := func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, u.endpoint.Path+"/api/") }
	dialer := link.NewDialer()
	u.client = fetch.Client{Authorize: u.authorize, Transport: &link.Transport{
		Link: link.New(link.Options{Limits: link.Limits(u.limits), Retry: ufs.Retry{Budget: link.MaxDeferred}}), Dialer: dialer, Listing: isListing,
		Base: fetch.NewTransport(dialer, rule, u.endpoint, dialTimeout, u.limits.Connections),
	}}
	return u, nil
}

// Close ends idle connections. Readers that are open go on.
func (u *UFS) Close() error {
	u.client.CloseIdleConnections()
	return nil
}

// CountOn implements [link.Metered].
func (u *UFS) CountOn(m *link.RequestMeter) { u.Link().CountOn((*link.Meter)(m)) }

// Link returns the link that carries all requests of the mount.
func (u *UFS) Link() *link.Link { return u.client.Link }

// call is one call of a method, as its errors name it.
type call struct {
	op string
	at *url.URL // hf://…
}

func (u *UFS) call(op, name string) call {
	owner, rest, _ := strings.Cut(u.prefix()+u.repo, "/")
	return call{op, &url.URL{Scheme: "hf", Host: owner, Path: "/" + path.Join(rest, u.folder, name)}}
}

func (c call) fail(err error) error { return &fs.PathError{Op: c.op, Path: c.at.String(), Err: err} }

func (u *UFS) fail(op, name string, err error) error { return u.call(op, name).fail(err) }

// begin checks the name and the context of a call, and returns the name's path in the repository.
func (u *UFS) begin(ctx context.Context, op, name string) (c call, inRepo string, err error) {
	clean, err := ufs.CleanName(name)
	if err != nil {
		return c, "", u.fail(op, name, err)
	}
	c = u.call(op, clean)
	if ctx.Err() != nil { // what is in memory would be answered
		return c, "", ufs.Ended(op, c.at.String(), context.Cause(ctx))
	}
	return c, path.Join(u.folder, clean), nil
}

func invalid(text string) error { return &ufs.Reason{Errno: syscall.EINVAL, Text: text} }

// place is what a URI names.
type place struct {
	kind     string // models, datasets or spaces
	repo     string // OWNER/NAME
	revision string // a branch, a tag, a reference or a commit
	folder   string // a clean name; "" for the whole repository
}

// uriForm has the groups kind, repository, revision and folder. Slashes end a revision, but for the hub's own references.
var uriForm = regexp.MustCompile(`^(?i:hf)://(?:(models|datasets|spaces)/)?(\w[\w.-]*/\w[\w.-]*)(?:@(refs/pr/\d+|refs/convert/[\w.-]+|[^/]+))?(?:/(.*))?$`)

// parsePlace reads a URI as the hub's own clients do. Only the revision is percent-encoded.
func parsePlace(uri string) (place, error) {
	const form = "write hf://OWNER/MODEL or hf://datasets/OWNER/NAME, and after it @REVISION and /FOLDER if needed"
	m := uriForm.FindStringSubmatch(uri)
	if m == nil {
		return place{}, invalid("not the URI of a repository; " + form)
	}
	p := place{kind: m[1], repo: m[2], revision: "main"}
	switch owner, _, _ := strings.Cut(p.repo, "/"); {
	case p.kind != "":
	case owner == "models" || owner == "datasets" || owner == "spaces":
		return place{}, invalid("the repository lacks its owner; " + form)
	case owner == "buckets":
		return place{}, invalid("a bucket of the hub is no repository; " + form)
	default:
		p.kind = "models"
	}
	var err error
	if m[3] != "" {
		if p.revision, err = url.PathUnescape(m[3]); err != nil || !validPath(p.revision) {
			return place{}, invalid("the revision is no name of a branch, tag or commit; write a slash in it as %2F")
		}
	}
	if p.folder, err = ufs.CleanName(m[4]); err != nil {
		return place{}, invalid("the folder has empty, dotted or unsafe elements")
	}
	return p, nil
}

func validPath(s string) bool {
	clean, err := ufs.CleanName(s)
	return err == nil && clean == s
}

// prefix is what stands before the repository in the URLs of its files.
func (p place) prefix() string {
	if p.kind == "models" {
		return ""
	}
	return p.kind + "/"
}

// isCommit reports whether s is the full id of a commit.
func isCommit(s string) bool { return len(s) == 40 && strings.Trim(s, "0123456789abcdef") == "" }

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
