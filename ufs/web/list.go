package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// List yields the children that the index page of a directory names, each with
// the facts of its own HEAD; up to Options.Parallel of them are under way at once.
// Entries that the server refuses or fails are yielded as [ufs.Info.Omitted] ones; a server that does not answer
// ends the listing.
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		const op = "list"
		name, err := u.clean(op, name)
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		if u.only != "" {
			yield(u.listOnly(ctx, op, name))
			return
		}
		at := u.urlOf(name, true)
		pageCtx, cancelPage := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
		page, err := u.page(pageCtx, op, at)
		cancelPage()
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		if page.dropped > 0 {
			u.warn("links that do not name a child were left out of a listing", "url", Mask(at.String()), "links", page.dropped)
		}
		ctx, cancel := context.WithCancel(ctx)
		parallel := u.opt.Parallel
		if page.oneShot { // each HEAD is a new connection, to a server with a short queue for them
			parallel = min(parallel, 4)
		}
		pending := u.describe(ctx, name, page.entries, parallel)
		defer func() { // leave no goroutine behind
			cancel()
			for answer := range pending {
				<-answer
			}
		}()
		u.yieldAll(ctx, at, len(page.entries), pending, yield)
	}
}

// described is an entry with its facts, or why there are none.
type described struct {
	info ufs.Info
	err  error
}

// yieldAll hands the n answers on in order, until the first real error.
func (u *UFS) yieldAll(ctx context.Context, at *url.URL, n int, pending <-chan chan described, yield func(ufs.Info, error) bool) {
	for answer := range pending {
		d := <-answer
		n--
		var reason *ufs.Reason
		switch {
		case d.err == nil:
		case errors.As(d.err, &reason) && reason.Object:
			u.warn("an entry cannot be read", "url", Mask(at.String()), "entry", d.info.Name, "err", d.err)
			d.info = ufs.Info{Name: d.info.Name, Omitted: d.err}
		default:
			yield(ufs.Info{}, d.err)
			return
		}
		if !yield(d.info, nil) {
			return
		}
	}
	if n > 0 { // the caller went away before all were asked for
		yield(ufs.Info{}, ufs.Ended("list", Mask(at.String()), context.Cause(ctx)))
	}
}

// describe asks for the facts of all entries, parallel at once. What it returns yields
// one channel per entry, in order, and is closed at the end or when ctx ends.
func (u *UFS) describe(ctx context.Context, name string, entries []entry, parallel int) <-chan chan described {
	pending := make(chan chan described, parallel-1)
	prefix := ""
	if name != "" {
		prefix = name + "/"
	}
	go func() {
		defer close(pending)
		for _, e := range entries {
			answer := make(chan described, 1)
			select {
			case pending <- answer:
			case <-ctx.Done():
				return
			}
			if e.hidden != "" {
				err := fetch.Failed("list", u.urlOf(name, true), &ufs.Reason{Errno: syscall.EACCES, Text: e.hidden, Object: true})
				answer <- described{ufs.Info{Name: e.name}, err}
				continue
			}
			if e.dir {
				answer <- described{info: ufs.Info{Name: e.name, Dir: true}}
				continue
			}
			go func() {
				f, err := u.probeEntry(ctx, u.urlOf(prefix+e.name, false))
				answer <- described{f.info(e.name), err}
			}()
		}
	}()
	return pending
}

// probeEntry is probe for an entry of a listing. One broken file must not hold up the others, so only a failure of the server is waited out.
func (u *UFS) probeEntry(ctx context.Context, at *url.URL) (facts, error) {
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	f, err := u.probe(link.WithPatience(ctx, link.Patience{}), "list", at)
	if reason, ok := errors.AsType[*ufs.Reason](err); ok && reason.Temporary && !reason.Object && link.PatienceOf(ctx).Deadline > 0 {
		return u.probe(ctx, "list", at)
	}
	return f, err
}

// page fetches and reads the index page of a directory, with retries.
func (u *UFS) page(ctx context.Context, op string, at *url.URL) (l listing, err error) {
	err = u.Link().Do(ctx, func(ctx context.Context) error {
		l, err = u.pageOnce(ctx, op, at, false)
		return err
	})
	return l, err
}

// isDirectory reads as much of the page at a URL as shows that it is an index page: it may be long.
func (u *UFS) isDirectory(ctx context.Context, op string, at *url.URL) error {
	return u.Link().Do(ctx, func(ctx context.Context) error {
		_, err := u.pageOnce(ctx, op, at, true)
		return err
	})
}

func (u *UFS) pageOnce(ctx context.Context, op string, at *url.URL, enough bool) (listing, error) {
	x, err := u.fetch(ctx, op, http.MethodGet, at, http.Header{"Accept": {"text/html"}})
	if err != nil {
		return listing{}, err
	}
	defer x.Close()
	switch {
	case x.StatusCode != http.StatusOK:
		return listing{}, answered(op, x)
	case x.encoded():
		return listing{}, compressed(op, x)
	case !x.isHTML():
		return listing{}, notListing(op, at, fmt.Sprintf("it is a file (%s); name the directory that it is in", cmp.Or(x.Header.Get("Content-Type"), "without a Content-Type")))
	}
	body := &capped{r: x, left: u.opt.MaxPage}
	l, err := parseIndex(body, x.URL, pageRules{u.opt.Titles, u.opt.ParentNames, u.opt.MaxEntries, enough})
	switch {
	case body.over:
		return listing{}, fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EFBIG, Text: fmt.Sprintf("the listing is longer than %d bytes; mount the directories below it one by one", u.opt.MaxPage)})
	case errors.Is(err, errNotListing):
		return listing{}, notListing(op, at, "it has neither a listing's title nor a link to its parent")
	case body.err != nil:
		return listing{}, fetch.Unanswered(op, at, body.err)
	case err != nil:
		return listing{}, fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EIO, Text: err.Error()})
	case !l.closed && x.ContentLength < 0 && len(x.TransferEncoding) == 0:
		return listing{}, fetch.Malformed(op, at, "the listing has no end")
	}
	l.oneShot = !x.ProtoAtLeast(1, 1)
	return l, nil
}

func notListing(op string, at *url.URL, why string) error {
	return fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EIO, Text: "not a directory listing: " + why})
}

// capped reads at most left bytes, and remembers why it stopped.
type capped struct {
	r    io.Reader
	left int64
	over bool  // there was more
	err  error // of r, other than io.EOF
}

func (c *capped) Read(p []byte) (int, error) {
	if c.left <= 0 {
		n, err := io.ReadFull(c.r, make([]byte, 1))
		c.over = n > 0
		if err == nil {
			err = io.EOF
		}
		return 0, err
	}
	n, err := c.r.Read(p[:min(int64(len(p)), c.left)])
	c.left -= int64(n)
	if err != nil && err != io.EOF {
		c.err = err
	}
	return n, err
}

// urlOf is the URL of a clean name.
func (u *UFS) urlOf(name string, dir bool) *url.URL {
	to := *u.base
	if name == "" {
		return &to
	}
	name = ufs.Unescape(name)
	escaped := make([]string, 0, 8)
	for element := range strings.SplitSeq(name, "/") {
		escaped = append(escaped, url.PathEscape(element))
	}
	to.RawPath = u.base.EscapedPath() + strings.Join(escaped, "/")
	to.Path = u.base.Path + name
	if dir {
		to.RawPath += "/"
		to.Path += "/"
	}
	return &to
}

// entry is one link of a listing that names a child.
type entry struct {
	name   string
	dir    bool   // the link ends with a slash
	hidden string // why it cannot be shown; "" if it can. The name is "" if the fault is in that.
}

// verdict says what a link is to a listing.
type verdict int

const (
	child   verdict = iota
	parent          // the directory above
	control         // the page itself, in another order or place: a query or a fragment
	hidden          // a child that cannot be shown, for its name
	foreign         // anything else: another host, another directory
)

// maxLink is the longest link worth parsing: a name of 255 bytes below a deep path, encoded.
const maxLink = 16 << 10

// childOf decides what href, found on the listing at (whose links resolve
// against base), means. Everything is decided on the resolved URL, element by element,
// after decoding: whatever the link looks like, a child is one safe element below at.
func childOf(at, base *url.URL, href string) (entry, verdict) {
	href = strings.Trim(href, " \t\r\n\f")
	if href == "" || href[0] == '#' || href[0] == '?' {
		return entry{}, control
	}
	if len(href) > maxLink {
		return entry{}, foreign
	}
	ref, err := url.Parse(href)
	if err != nil {
		return entry{}, foreign
	}
	to := base.ResolveReference(ref)
	if to.Opaque != "" || !fetch.SameOrigin(at, to) {
		return entry{}, foreign
	}
	here, ok := elements(at)
	if !ok {
		return entry{}, foreign
	}
	there, ok := elements(to)
	if !ok {
		if why := unshowable(at, to); why != "" {
			return entry{hidden: why}, hidden
		}
		return entry{}, foreign
	}
	switch below := len(there) - len(here); {
	case ref.RawQuery != "" || ref.ForceQuery:
		return entry{}, control
	case below == -1 && hasPrefix(here, there):
		return entry{}, parent
	case below == 0 && hasPrefix(here, there):
		return entry{}, control
	case below == 1 && hasPrefix(there, here):
		return entry{name: there[len(here)], dir: strings.HasSuffix(to.Path, "/")}, child
	}
	return entry{}, foreign
}

// unshowable says why a child of the listing at has no name here; "" if to is none, or a trap.
func unshowable(at, to *url.URL) string {
	last, below := strings.CutPrefix(strings.TrimSuffix(to.EscapedPath(), "/"), at.EscapedPath())
	name, err := url.PathUnescape(last)
	if !below || strings.Contains(last, "/") || err != nil {
		return ""
	}
	if trap := strings.ToValidUTF8(name, "x"); !ufs.ValidElement(strings.ToValidUTF8(trap[:min(len(trap), ufs.MaxName)], "")) {
		return ""
	}
	_, why := ufs.EscapeElement(name)
	return why
}

// elements splits a URL's path into elements as they are shown; ok is false if one of them is unsafe.
func elements(u *url.URL) (path []string, ok bool) {
	escaped := strings.TrimSuffix(strings.TrimPrefix(u.EscapedPath(), "/"), "/")
	if escaped == "" {
		return nil, true
	}
	for part := range strings.SplitSeq(escaped, "/") {
		raw, err := url.PathUnescape(part)
		element, why := ufs.EscapeElement(raw)
		if err != nil || why != "" {
			return nil, false
		}
		path = append(path, element)
	}
	return path, true
}

func hasPrefix(path, prefix []string) bool {
	if len(prefix) > len(path) {
		return false
	}
	for i, element := range prefix {
		if path[i] != element {
			return false
		}
	}
	return true
}

// within reports whether a redirect may lead from from to to, for a mount of base:
// same host, no way down from HTTPS, and below the base.
func within(base, from, to *url.URL) bool {
	upgrade := strings.EqualFold(from.Scheme, "http") && strings.EqualFold(to.Scheme, "https") &&
		strings.EqualFold(from.Hostname(), to.Hostname()) && fetch.Port(from) == "80" && fetch.Port(to) == "443"
	if to.Opaque != "" || !upgrade && !fetch.SameOrigin(from, to) {
		return false
	}
	above, ok := elements(base)
	if !ok {
		return false
	}
	path, ok := elements(to)
	return ok && hasPrefix(path, above)
}
