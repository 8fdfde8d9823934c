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
	"context"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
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
