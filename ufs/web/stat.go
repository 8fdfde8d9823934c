package web

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// Stat describes the object or directory called name.
func (u *UFS) Stat(ctx context.Context, name string) (ufs.Info, error) {
	const op = "stat"
	name, err := u.clean(op, name)
	if err != nil {
		return ufs.Info{}, err
	}
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	if u.only != "" {
		return u.statOnly(ctx, op, name)
	}
	if name == "" {
		if err := u.isDirectory(ctx, op, u.base); err != nil {
			return ufs.Info{}, u.explainBase(ctx, err)
		}
		return ufs.Info{Dir: true}, nil
	}
	f, err := u.probe(ctx, op, u.urlOf(name, false))
	if isErrno(err, syscall.ENOENT) || isErrno(err, syscall.EACCES) {
		// Some servers do not redirect to the slash, or (Go's, for odd names) to a
		// wrong place: ask for the directory itself.
		if dirErr := u.isDirectory(ctx, op, u.urlOf(name, true)); dirErr == nil {
			return ufs.Info{Name: ufs.Base(name), Dir: true}, nil
		} else if isErrno(err, syscall.ENOENT) && ufs.Retryable(dirErr) {
			return ufs.Info{}, dirErr // not known to be absent
		}
	}
	if len(u.opt.Mirrors) > 0 && isErrno(err, syscall.EIO) { // some servers redirect names that they do not have
		if absent := u.checkListed(ctx, op, name, "no mirror has the file"); isErrno(absent, syscall.ENOENT) {
			err = absent
		}
	}
	if err != nil {
		return ufs.Info{}, err
	}
	if f.html {
		if err := u.confirm(ctx, op, name); err != nil {
			return ufs.Info{}, err
		}
	}
	return f.info(ufs.Base(name)), nil
}

// facts are what the header of an answer says about a URL.
type facts struct {
	dir      bool
	html     bool // it calls itself a web page
	pin      pin
	header   http.Header
	modified time.Time
}

func (f facts) info(name string) ufs.Info {
	if f.dir {
		return ufs.Info{Name: name, Dir: true}
	}
	return ufs.Info{Name: name, Size: f.pin.size, ModTime: f.modified, Version: f.pin.version(), Weak: f.pin.weak()}
}

// probe asks for the facts of a file's URL, with retries.
func (u *UFS) probe(ctx context.Context, op string, at *url.URL) (f facts, err error) {
	err = u.Link().Do(ctx, func(ctx context.Context) error {
		f, err = u.probeOnce(ctx, op, at)
		return err
	})
	return f, err
}

// probeOnce tries HEAD, and the first byte where HEAD is not had or tells no length.
func (u *UFS) probeOnce(ctx context.Context, op string, at *url.URL) (facts, error) {
	if u.headless.Load() {
		return u.probeByGet(ctx, op, at)
	}
	x, err := u.fetch(ctx, op, http.MethodHead, at, nil)
	if err != nil {
		return facts{}, err
	}
	defer x.Close()
	switch {
	case x.slash:
		return facts{dir: true}, nil
	case x.StatusCode == http.StatusMethodNotAllowed || x.StatusCode == http.StatusNotImplemented:
		u.headless.Store(true)
		return u.probeByGet(ctx, op, at)
	case x.StatusCode == http.StatusBadRequest || x.StatusCode == http.StatusForbidden,
		x.StatusCode == http.StatusOK && (x.ContentLength <= 0 || x.encoded()): // 0 is what careless servers say to any HEAD
		return u.probeByGet(ctx, op, at)
	case x.StatusCode != http.StatusOK:
		return facts{}, answered(op, x)
	}
	return u.factsOf(x, x.ContentLength), nil
}

func (u *UFS) factsOf(x *exchange, size int64) facts {
	return facts{
		html: x.isHTML(), pin: newPin(u.validators(x.Header), size), header: x.Header,
		modified: modTime(x.Header, u.opt.LastModified),
	}
}

// probeByGet asks for the first byte, which tells the length in passing.
func (u *UFS) probeByGet(ctx context.Context, op string, at *url.URL) (facts, error) {
	x, err := u.fetch(ctx, op, http.MethodGet, at, http.Header{"Range": {"bytes=0-0"}})
	if err != nil {
		return facts{}, err
	}
	defer x.Close()
	r, ranged := fetch.ParseRange(x.Header.Get("Content-Range"))
	switch {
	case x.slash:
		return facts{dir: true}, nil
	case x.StatusCode == http.StatusRequestedRangeNotSatisfiable && ranged && r.Total == 0:
		return u.factsOf(x, 0), nil
	case x.StatusCode != http.StatusOK && x.StatusCode != http.StatusPartialContent:
		return facts{}, answered(op, x)
	case x.encoded():
		return facts{}, compressed(op, x)
	case x.StatusCode == http.StatusPartialContent:
		if !ranged || r.First != 0 || r.Last != 0 {
			return facts{}, fetch.Malformed(op, at, fmt.Sprintf("asked for bytes 0-0, the server says %q", x.Header.Get("Content-Range")))
		}
		return u.factsOf(x, r.Total), nil
	case x.ContentLength >= 0:
		return u.factsOf(x, x.ContentLength), nil
	}
	size, err := io.CopyN(io.Discard, x, u.opt.MaxUnsized+1)
	switch {
	case err == nil:
		return facts{}, fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EFBIG, Object: true,
			Text: fmt.Sprintf("the server tells no length, and there are more than the %d bytes that are read to learn it", u.opt.MaxUnsized)})
	case err != io.EOF:
		return facts{}, fetch.Unanswered(op, at, err)
	}
	return u.factsOf(x, size), nil
}

// absence is how a server says that a name does not exist: with 404, or with a
// page of status 200. It is learned once per mount, by asking for a name that
// nobody can have, and only when a web page is the answer to a Stat.
type absence struct {
	mu struct {
		sync.Mutex
		known bool
		soft  bool // status 200
	}
}

// confirm makes sure that a page is an object of that name and not a "not found" in
// friendly words: on a server that has those, the parent must list the name.
func (u *UFS) confirm(ctx context.Context, op, name string) error {
	soft, err := u.softAbsence(ctx, op)
	if err != nil || !soft {
		return err
	}
	return u.checkListed(ctx, op, name, "the server answers any name with a page")
}

// checkListed is ENOENT unless the parent lists a name. why says what makes the server's own answer doubtful.
func (u *UFS) checkListed(ctx context.Context, op, name, why string) error {
	page, err := u.page(ctx, op, u.urlOf(ufs.Parent(name), true))
	if err != nil {
		return err
	}
	for _, e := range page.entries {
		if e.name == ufs.Base(name) {
			return nil
		}
	}
	return fetch.Failed(op, u.urlOf(name, false), &ufs.Reason{Errno: syscall.ENOENT,
		Text: why + ", and its directory does not list this one"})
}

// softAbsence learns how the server says "not found". Concurrent callers may each
// ask; they learn the same.
func (u *UFS) softAbsence(ctx context.Context, op string) (soft bool, err error) {
	a := &u.absent
	a.mu.Lock()
	known, soft := a.mu.known, a.mu.soft
	a.mu.Unlock()
	if known {
		return soft, nil
	}
	_, err = u.probe(ctx, op, u.urlOf(".goosefs-absent-"+rand.Text(), false))
	switch {
	case err == nil:
		soft = true
	case isErrno(err, syscall.ENOENT), isErrno(err, syscall.EACCES):
	default:
		return false, err
	}
	a.mu.Lock()
	a.mu.known, a.mu.soft = true, soft
	a.mu.Unlock()
	return soft, nil
}
