package web

import (
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link/fetch"
)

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
