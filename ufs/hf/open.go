package hf

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// version names the bytes of a file, together with the file's name.
type version struct {
	commit string
	size   int64
}

func (v version) encode() ufs.Version {
	return ufs.Version(v.commit + ":" + strconv.FormatInt(v.size, 10))
}

func parseVersion(v ufs.Version) (version, bool) {
	commit, digits, _ := strings.Cut(string(v), ":")
	size, err := strconv.ParseInt(digits, 10, 64)
	return version{commit, size}, err == nil && size >= 0 && isCommit(commit)
}

// Open reads n bytes from off of a file, in the commit that its version names. It makes no call of the API.
func (u *UFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	c, inRepo, err := u.begin(ctx, "open", name)
	if err != nil {
		return nil, err
	}
	want, ok := parseVersion(v)
	if !ok {
		return nil, c.fail(invalid("not a version of a file of the hub"))
	}
	if err := ufs.CheckRange(want.size, off, n); err != nil {
		return nil, c.fail(err)
	}
	if n == 0 {
		return io.NopCloser(bytes.NewReader(nil)), nil
	}
	at := u.urlOf(strings.Split(u.prefix()+u.repo+"/resolve/"+want.commit+"/"+inRepo, "/")...)
	return u.Link().Resume(ctx, link.Range{Off: off, N: n, Open: func(ctx context.Context, off, n int64) (*ufs.Exact, error) {
		return transfer{u, c, want, off, n}.begin(ctx, at)
	}})
}

// transfer is a range of a file, of at least one byte.
type transfer struct {
	u      *UFS
	c      call
	want   version
	off, n int64
}

// begin makes one attempt: at the place that the hub has redirected to before, or else at the file's URL on the hub.
func (t transfer) begin(ctx context.Context, at *url.URL) (*ufs.Exact, error) {
	file := at.String()
	if known := t.u.downloads.find(file); known != nil {
		part, _, err := t.request(ctx, known)
		if err == nil {
			t.u.downloads.worked()
			return part, nil
		}
		if ctx.Err() != nil {
			return nil, err
		}
		t.u.downloads.forget(file, ufs.Errno(err) == syscall.EACCES)
	}
	part, from, err := t.request(ctx, at)
	if err == nil && t.n < t.want.size && !t.u.isHub(from) {
		t.u.downloads.keep(file, from)
	}
	return part, err
}

// request asks one URL for the range, and says where the answer came from.
func (t transfer) request(ctx context.Context, at *url.URL) (*ufs.Exact, *url.URL, error) {
	header := http.Header{}
	if t.n < t.want.size {
		header.Set("Range", fmt.Sprintf("bytes=%d-%d", t.off, t.off+t.n-1))
	}
	x, err := t.u.client.Do(ctx, http.MethodGet, at, header, func(answer *http.Response, from, to *url.URL) (bool, error) {
		if err := t.checkCommit(answer.Header); err != nil {
			return false, err
		}
		return followSecure(answer, from, to)
	})
	if err != nil {
		return nil, nil, fetch.Unanswered(t.c.op, t.c.at, err)
	}
	skip, err := t.judge(x)
	if err == nil {
		if _, err = io.CopyN(io.Discard, x, skip); err != nil {
			err = fetch.Unanswered(t.c.op, t.c.at, err)
		}
	}
	if err != nil {
		x.Close()
		return nil, nil, err
	}
	ends := x.StatusCode == http.StatusPartialContent || t.off+t.n == t.want.size
	part := &ufs.Exact{Op: "read", Path: t.c.at.String(), Body: fetch.Body{Exchange: x, At: t.c.at}, Length: t.n, Whole: ends}
	if x.StatusCode == http.StatusOK && x.ContentLength < 0 { // only its length tells this body from a page of a proxy
		part.End = func() error { return t.checkRest(x, ends) }
	}
	return part, x.URL, nil
}

// judge decides by the header whether an answer has the range, and after how many bytes.
func (t transfer) judge(x *fetch.Exchange) (skip int64, err error) {
	total := x.ContentLength // -1: not told
	switch x.StatusCode {
	case http.StatusOK: // a mirror may ignore ranges
		skip = t.off
	case http.StatusPartialContent:
		r, ok := fetch.ParseRange(x.Header.Get("Content-Range"))
		if !ok || r.First != t.off || r.Last != t.off+t.n-1 || total >= 0 && total != t.n {
			return 0, t.wrong("asked for bytes %d-%d, the server says %q", t.off, t.off+t.n-1, x.Header.Get("Content-Range"))
		}
		total = r.Total
	default:
		return 0, t.c.fail(t.u.refusal(x))
	}
	if total >= 0 && total != t.want.size {
		return 0, t.wrong("the file has %d bytes in the commit, but %d at %s", t.want.size, total, x.URL.Host)
	}
	if encoding := x.Header.Get("Content-Encoding"); total < 0 && encoding != "" && encoding != "identity" {
		return 0, t.wrong("%s compressed the answer although asked not to", x.URL.Host)
	}
	return skip, t.checkCommit(x.Header)
}

// checkCommit refuses the answer of a mirror that serves another commit than it was asked for.
func (t transfer) checkCommit(h http.Header) error {
	if got := h.Get("X-Repo-Commit"); got != "" && got != t.want.commit {
		return t.wrong("asked for the commit %s, the server answers with %.64q", t.want.commit, got)
	}
	return nil
}

// checkRest reads a whole file of untold length to its end, unless that is proven.
func (t transfer) checkRest(x *fetch.Exchange, proven bool) error {
	if proven {
		return nil
	}
	rest := t.want.size - t.off - t.n
	got, err := io.CopyN(io.Discard, x, rest+1)
	if err != nil && err != io.EOF {
		return fetch.Unanswered("read", t.c.at, err)
	}
	if got != rest {
		return t.wrong("the file has %d bytes in the commit, but another length at %s", t.want.size, x.URL.Host)
	}
	return nil
}

func (t transfer) wrong(format string, args ...any) error {
	return t.c.fail(&ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf(format, args...), Temporary: true, Object: true})
}

const (
	maxDownloads = 1024
	downloadLife = 10 * time.Minute // the hub signs for longer
	maxRefusals  = 3
)

// downloads keeps the signed URLs that the hub redirects large files to. A model is read in thousands of ranges, and
// each request to the hub counts against its limit; those to its storage do not.
type downloads struct {
	mu struct {
		sync.Mutex
		byFile    map[string]*download // by the file's URL on the hub
		refused   int                  // kept URLs that were refused since one last worked: they may be signed for one range
		refusedAt time.Time
	}
}

type download struct {
	at    *url.URL
	until time.Time
}

// find is nil if the hub has to be asked.
func (s *downloads) find(file string) *url.URL {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.mu.byFile[file]
	if d == nil || time.Now().After(d.until) {
		return nil
	}
	return d.at
}

func (s *downloads) keep(file string, at *url.URL) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.refused >= maxRefusals && time.Since(s.mu.refusedAt) < downloadLife {
		return
	}
	if s.mu.byFile == nil || len(s.mu.byFile) >= maxDownloads {
		s.mu.byFile = map[string]*download{}
	}
	s.mu.byFile[file] = &download{at: at, until: time.Now().Add(downloadLife)}
}

// worked notes that a kept URL was accepted.
func (s *downloads) worked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.refused = 0
}

// forget drops a URL that failed. refused says that the storage did not accept it.
func (s *downloads) forget(file string, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.mu.byFile[file]; d != nil && refused {
		s.mu.refused, s.mu.refusedAt = s.mu.refused+1, time.Now()
	}
	delete(s.mu.byFile, file)
}
