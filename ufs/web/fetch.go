package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// newTransport makes the link and the connection pools of one mount.
func newTransport(base *url.URL, opt Options) *link.Transport {
	dialer := link.NewDialer()
	t := fetch.NewTransport(dialer, link.AddressRule{Allow: opt.Allow, Deny: opt.Deny}, base, opt.DialTimeout, opt.Limits.Connections)
	d := newDirect(t, opt.Limits.Connections)
	t.RegisterProtocol("http", d)
	l := link.New(link.Options{Limits: link.Limits(opt.Limits), Silence: min(opt.IdleTimeout, opt.CallTimeout), Retry: opt.Retry})
	return &link.Transport{Link: l, Base: pools{t, d}, Dialer: dialer, Listing: isListing, Directory: func(r *http.Request) (string, bool) {
		name, below := strings.CutPrefix(r.URL.Path, base.Path)
		return name[:max(0, strings.LastIndexByte(name, '/'))], below && r.URL.Host == base.Host
	}}
}

// pools is a transport, and the pool that it passes plain requests to.
type pools struct {
	*http.Transport
	direct *direct
}

// CloseIdleConnections closes those of both.
func (p pools) CloseIdleConnections() {
	p.Transport.CloseIdleConnections()
	p.direct.closeIdle(0)
}

// isListing tells the requests for index pages.
func isListing(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/") }

// exchange is one request and its answer.
type exchange struct {
	*fetch.Exchange
	slash    bool // the server redirected to the same URL with a slash (not followed)
	mirrored bool // a redirect has led out of the mounted directory
}

// fetch sends a request for the given URL and waits for the answer's header. The
// caller closes the exchange. A file's URL that turns out to be a directory's is not
// followed: see exchange.slash.
func (u *UFS) fetch(ctx context.Context, op, method string, asked *url.URL, header http.Header) (*exchange, error) {
	x, last := &exchange{}, asked
	var err error
	x.Exchange, err = u.client.Do(ctx, method, asked, header, func(_ *http.Response, from, to *url.URL) (bool, error) {
		x.slash = !strings.HasSuffix(asked.Path, "/") && (to.Path == asked.Path+"/" || x.mirrored && to.Path == from.Path+"/")
		if x.slash || within(u.base, from, to) {
			return !x.slash, nil
		}
		if err := leave(u.opt.Mirrors, asked, from, to); err != nil {
			return false, err
		}
		x.mirrored, last = true, to
		return true, nil
	})
	if err == nil && x.isErrorPage(asked) {
		x.Close()
		err = &fetch.Strayed{To: x.URL, Why: "to a web page in place of the file"}
	}
	if err != nil && x.mirrored {
		err = atMirror(fetch.Unanswered(op, last, err))
	}
	if err != nil {
		return nil, fetch.Unanswered(op, asked, err)
	}
	return x, nil
}

// authorize gives the password of the mount to its own server.
func (u *UFS) authorize(r *http.Request) {
	if u.user != nil && fetch.SameOrigin(u.base, r.URL) {
		password, _ := u.user.Password()
		r.SetBasicAuth(u.user.Username(), password)
	}
}

// encoded reports an answer that the server compressed on its way, whose bytes are not the object's. Many servers call the
// bytes of a compressed file (a.gz) encoded, too: those are the object's own.
func (x *exchange) encoded() bool {
	encoding := strings.TrimPrefix(strings.ToLower(x.Header.Get("Content-Encoding")), "x-")
	return encoding != "" && encoding != "identity" && !slices.Contains(compressedNames[encoding], strings.ToLower(path.Ext(x.URL.Path)))
}

// compressedNames are the endings of files that are compressed by an encoding.
var compressedNames = map[string][]string{
	"gzip": {".gz", ".tgz", ".taz", ".svgz", ".vgz", ".gzip"}, "compress": {".z", ".taz"}, "br": {".br"}, "zstd": {".zst", ".zstd", ".tzst"},
	"bzip2": {".bz2", ".tbz", ".tbz2"}, "xz": {".xz", ".txz"}, "lzma": {".lzma"}, "deflate": {".zz"},
}

// isHTML reports whether the answer calls itself a web page.
func (x *exchange) isHTML() bool {
	kind, _, _ := strings.Cut(x.Header.Get("Content-Type"), ";")
	kind = strings.ToLower(strings.TrimSpace(kind))
	return kind == "text/html" || kind == "application/xhtml+xml"
}

// answered is the error of a status that is not a success.
func answered(op string, x *exchange) error {
	err := fetch.Failed(op, x.URL, fetch.Status(x.Exchange))
	if x.mirrored {
		return atMirror(err)
	}
	return err
}

// changedSince is the error of an object that is no longer the version asked for.
func changedSince(op string, at *url.URL, text string) error {
	return fetch.Failed(op, at, &ufs.Reason{Errno: syscall.ESTALE, Text: "the object changed: " + text})
}

// compressed is the error of an answer with a Content-Encoding.
func compressed(op string, x *exchange) error {
	return fetch.Failed(op, x.URL, &ufs.Reason{Errno: syscall.EIO, Object: true,
		Text: fmt.Sprintf("the server compressed the answer (Content-Encoding: %q) although asked not to", x.Header.Get("Content-Encoding"))})
}

// A download server may redirect each request for a file to another of its mirrors. Mirrors have ETags of their own, so a mount
// that follows such redirects pins versions by Last-Modified and length. A mirror may lag behind, or be down: what it says is
// never taken for the server's word that a file is gone.

// MirrorsOption is the name of the mount option that gives [Options.Mirrors].
const MirrorsOption = "goosefs.underfs.web.redirect.hosts"

// askMirrors is how many answers in a row must have another version before the file counts as changed.
const askMirrors = 4

// leave decides about a redirect out of the mounted directory: nil if it may be followed. Only those of files may.
func leave(mirrors []string, asked, from, to *url.URL) error {
	matches := func(pattern string) bool {
		matched, _ := path.Match(strings.ToLower(pattern), strings.ToLower(to.Hostname()))
		return matched
	}
	switch {
	case strings.HasSuffix(asked.Path, "/") || to.Hostname() == "":
		return &fetch.Strayed{To: to, Why: "out of the mounted directory"}
	case !slices.ContainsFunc(mirrors, matches):
		return &fetch.Strayed{To: to, Why: "out of the mounted directory", Remedy: "to follow it, add " + to.Hostname() + " or * to the option " + MirrorsOption}
	}
	return fetch.Secure(from, to)
}

// atMirror makes the failure of a mirror that of one file, which another try may mend.
func atMirror(err error) error {
	if reason, ok := errors.AsType[*ufs.Reason](err); ok && reason.Cause == nil && !reason.Busy {
		reason.Object, reason.Source = true, false
		if reason.Errno == syscall.ENOENT {
			reason.Errno, reason.Temporary = syscall.EIO, true
		}
	}
	return err
}

// isErrorPage reports that a redirect has led to a web page in place of a file, as to a login.
func (x *exchange) isErrorPage(asked *url.URL) bool {
	pages := []string{".html", ".htm", ".xhtml", ".shtml"}
	return x.mirrored && x.StatusCode/100 == 2 && x.isHTML() && !slices.Contains(pages, strings.ToLower(path.Ext(asked.Path)))
}

// validators is the header of an answer without what must not pin a version.
func (u *UFS) validators(h http.Header) http.Header {
	if modified := h.Get("Last-Modified"); len(u.opt.Mirrors) > 0 && modified != "" {
		return http.Header{"Last-Modified": {modified}}
	}
	return h
}

// source is the URL that can confirm the version of an answer's bytes.
func (x *exchange) source(asked *url.URL) *url.URL {
	if x.mirrored {
		return x.URL
	}
	return asked
}
