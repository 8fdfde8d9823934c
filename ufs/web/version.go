package web

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
)

// pin is what is known of one version of an object: a Version, taken apart.
type pin struct {
	kind      pinKind
	size      int64
	validator string // ETag or Last-Modified as the server wrote it; "" for bySize
}

// pinKind orders the kinds of proof, best first.
type pinKind byte

const (
	byETag     pinKind = 'e' // a strong ETag
	byTime     pinKind = 't' // Last-Modified and length
	byWeakETag pinKind = 'w' // a weak ETag and length
	bySize     pinKind = 's' // length only
)

// newPin makes the best pin of a response's header and the object's size.
func newPin(h http.Header, size int64) pin {
	etag, modified := h.Get("ETag"), h.Get("Last-Modified")
	switch {
	case isStrong(etag):
		return pin{byETag, size, etag}
	case modified != "":
		return pin{byTime, size, modified}
	case etag != "":
		return pin{byWeakETag, size, strings.TrimPrefix(etag, "W/")}
	}
	return pin{bySize, size, ""}
}

func isStrong(etag string) bool {
	return len(etag) >= 2 && etag[0] == '"' && etag[len(etag)-1] == '"'
}

func (p pin) version() ufs.Version {
	return ufs.Version(string(p.kind) + strconv.FormatInt(p.size, 10) + ":" + p.validator)
}

func (p pin) weak() bool { return p.kind == byWeakETag || p.kind == bySize }

// parsePin takes a version apart.
func parsePin(v ufs.Version) (p pin, ok bool) {
	if len(v) < 3 {
		return p, false
	}
	size, validator, found := strings.Cut(string(v[1:]), ":")
	n, err := strconv.ParseInt(size, 10, 64)
	if !found || err != nil || n < 0 {
		return p, false
	}
	p = pin{pinKind(v[0]), n, validator}
	switch p.kind {
	case byETag, byTime, byWeakETag:
		return p, validator != ""
	case bySize:
		return p, validator == ""
	}
	return p, false
}

// evidence is what a response says about a pin.
type evidence int

const (
	same    evidence = iota // the pinned version
	changed                 // another one
	silent                  // the validator that would tell is missing
)

// compare checks the validator of a response. The size is the caller's to compare.
func (p pin) compare(h http.Header) evidence {
	var got string
	switch p.kind {
	case byETag:
		got = h.Get("ETag")
	case byTime:
		got = h.Get("Last-Modified")
	case byWeakETag:
		got = strings.TrimPrefix(h.Get("ETag"), "W/")
	case bySize:
		return same
	}
	switch got {
	case p.validator:
		return same
	case "":
		return silent
	}
	return changed
}

// modTime reads Last-Modified; zero if there is none or it is in no known form.
func modTime(h http.Header, layout string) time.Time {
	value := h.Get("Last-Modified")
	if layout != "" {
		if t, err := time.Parse(layout, value); err == nil {
			return t.UTC()
		}
	}
	t, err := http.ParseTime(value)
	if err != nil {
		return time.Time{}
	}
	return t.UTC()
}

// Several servers may stand behind one address, each with ETags of its own for the same file (Apache makes them of inode
// numbers). An ETag that changes, while length and Last-Modified stay, is another server's if the first one comes again;
// a file that really changed does not come back.

// siblings are the ETags that name the same bytes, by URL and each ETag.
type siblings struct{ sync.Map }

type objectTag struct{ url, etag string }

// same reports whether an ETag is known as another server's for the pinned object.
func (s *siblings) same(at *url.URL, want pin, etag string) bool {
	known, _ := s.Load(objectTag{at.String(), want.validator})
	tags, _ := known.([]string)
	return slices.Contains(tags, etag)
}

const askSiblings = 8 // servers behind one address that are told apart for sure

// learnSiblings asks several times, by new connections, and reports whether the pinned ETag is still given for the object as
// it is now. Then all the ETags that were seen are the same object's.
func (u *UFS) learnSiblings(ctx context.Context, at *url.URL, want pin) bool {
	var tags []string
	modified, found := "", false
	for i := range askSiblings {
		if i == askSiblings/2 && len(tags) == 1 {
			break // it is one server
		}
		f, err := u.probeAlone(ctx, at)
		switch {
		case err != nil || f.pin.size != want.size || f.header.Get("Last-Modified") == "":
			return false
		case modified != "" && modified != f.header.Get("Last-Modified"):
			return false
		}
		modified = f.header.Get("Last-Modified")
		tag := f.header.Get("ETag")
		found = found || tag == want.validator
		if !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
		if found && len(tags) > 1 {
			u.siblings.Store(objectTag{at.String(), want.validator}, tags)
			return true
		}
	}
	return found
}

// probeAlone asks for the facts of a URL by a connection of its own: one that is kept leads to the same server again.
func (u *UFS) probeAlone(ctx context.Context, at *url.URL) (facts, error) {
	x, err := u.fetch(ctx, "stat", http.MethodHead, at, http.Header{"Connection": {"close"}})
	if err != nil {
		return facts{}, err
	}
	defer x.Close()
	if x.StatusCode != http.StatusOK {
		return facts{}, answered("stat", x)
	}
	return u.factsOf(x, x.ContentLength), nil
}

// Unchanged implements [ufs.Comparer]: an ETag that became a weak one, or a strong one again, and another server's ETag say
// nothing about the bytes as long as length and Last-Modified stay.
func (u *UFS) Unchanged(ctx context.Context, name string, old, now ufs.Info) bool {
	was, ok := parsePin(old.Version)
	is, okNow := parsePin(now.Version)
	if !ok || !okNow || was.size != is.size || now.ModTime.IsZero() || old.ModTime.UnixMilli() != now.ModTime.UnixMilli() {
		return false
	}
	switch {
	case was.kind == byTime: // that and the length were all that was known
		return true
	case was.kind == byETag && is.kind == byTime:
		f, err := u.probe(ctx, "stat", u.urlOf(name, false))
		return err == nil && isStrong(was.validator) && f.header.Get("ETag") == "W/"+was.validator
	case was.kind == byETag && is.kind == byETag:
		ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
		defer cancel()
		return u.learnSiblings(ctx, u.urlOf(name, false), was)
	}
	return false
}
