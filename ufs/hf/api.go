package hf

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link/fetch"
)

// maxAnswer bounds one answer of the API, in bytes. A page of 1,000 entries has less than a megabyte.
const maxAnswer = 256 << 20

// urlOf is the URL of the hub that has these elements in its path. A slash within an element is encoded.
func (u *UFS) urlOf(elements ...string) *url.URL {
	to := *u.endpoint
	to.RawPath = to.EscapedPath()
	for _, e := range elements {
		to.Path += "/" + e
		to.RawPath += "/" + url.PathEscape(e)
	}
	return &to
}

// apiURL is the URL of a call about the repository.
func (u *UFS) apiURL(elements ...string) *url.URL {
	owner, name, _ := strings.Cut(u.repo, "/")
	return u.urlOf(append([]string{"api", u.kind, owner, name}, elements...)...)
}

// followSecure follows redirects to any host, as to the storage of large files, but none from https to http.
func followSecure(_ *http.Response, from, to *url.URL) (bool, error) {
	err := fetch.Secure(from, to)
	return err == nil, err
}

// mountWait is how long a new mount waits for the hub: somebody at a terminal would rather be told.
const mountWait = 30 * time.Second

// ask makes a call of the API. It returns the answer's header, and its body in a new T.
func ask[T any](ctx context.Context, u *UFS, c call, at *url.URL) (answer T, header http.Header, err error) {
	if c.op == "mount" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, mountWait)
		defer cancel()
	}
	err = u.Link().Do(ctx, func(ctx context.Context) error {
		x, err := u.client.Do(ctx, http.MethodGet, at, nil, followSecure)
		if err != nil {
			return fetch.Unanswered(c.op, c.at, err)
		}
		defer x.Close()
		if x.StatusCode != http.StatusOK {
			return c.fail(u.refusal(x))
		}
		body, err := io.ReadAll(io.LimitReader(x, maxAnswer))
		if err != nil {
			return fetch.Unanswered(c.op, c.at, err)
		}
		var whole *T
		if json.Unmarshal(body, &whole) != nil || whole == nil {
			return fetch.Malformed(c.op, c.at, "the answer of "+x.URL.Host+" is not one of a hub; check "+optEndpoint+" and HF_ENDPOINT")
		}
		answer, header = *whole, x.Header
		return nil
	})
	return answer, header, err
}

// refusal is what an answer means that is no success. It is never ENOENT, which would delete metadata: nothing goes from a commit.
func (u *UFS) refusal(x *fetch.Exchange) *ufs.Reason {
	r := fetch.Status(x)
	denied := x.StatusCode == http.StatusUnauthorized || x.StatusCode == http.StatusForbidden
	if r.Errno == syscall.ENOENT || r.Errno == syscall.ESTALE {
		r.Errno = syscall.EIO
	}
	if !u.isHub(x.URL) {
		r.Text = "the hub redirected to " + x.URL.Host + ", and " + r.Text
		return r
	}
	switch code := x.Header.Get("X-Error-Code"); {
	case code == "GatedRepo":
		r.Errno, r.Object, r.Source = syscall.EACCES, false, true
		r.Text = fmt.Sprintf("the repository is gated: accept its terms at %s/%s%s, and use a token of that account; %s", u.endpoint, u.prefix(), u.repo, u.tokenNote(x))
	case code == "RevisionNotFound":
		r.Object, r.Source = false, true
		r.Text = fmt.Sprintf("the repository has no branch, tag or commit %q; name another after @", u.revision)
	case code == "RepoNotFound" || x.StatusCode == http.StatusUnauthorized:
		r.Errno, r.Object, r.Source = syscall.EACCES, false, true
		r.Text = "the repository does not exist, or needs a valid token that may read it; " + u.tokenNote(x)
		if u.kind == "models" {
			r.Text += "; a dataset is hf://datasets/" + u.repo
		}
	case x.StatusCode == http.StatusTooManyRequests:
		r.RetryAfter = max(r.RetryAfter, windowLeft(x.Header))
		r.Text = "the hub's limit of requests is reached; it is higher with a token; " + u.tokenNote(x)
	case x.StatusCode == http.StatusNotFound && code == "": // a mirror
		r.Text += fmt.Sprintf("; check that %s has this repository, and its revision %q", x.URL.Host, u.revision)
	case denied:
		r.Text += hubsWords(x) + "; " + u.tokenNote(x)
	default:
		r.Text += hubsWords(x)
	}
	return r
}

// sentToken is the token that the request of an exchange had.
func sentToken(x *fetch.Exchange) string {
	return strings.TrimPrefix(x.Request.Header.Get("Authorization"), "Bearer ")
}

// tokenNote says which token was sent, or how to give one.
func (u *UFS) tokenNote(x *fetch.Exchange) string {
	switch {
	case sentToken(x) != "":
		return "the token of " + u.token.from + " was sent"
	case u.token == token{}:
		return "no token was sent (set the option " + optToken + ")"
	}
	return "no token was sent (set HF_TOKEN, or the option " + optToken + ")"
}

// hubsWords is the hub's own explanation, without the token.
func hubsWords(x *fetch.Exchange) string {
	words := x.Header.Get("X-Error-Message")
	if words == "" {
		return ""
	}
	if sent := sentToken(x); sent != "" {
		words = strings.ReplaceAll(words, sent, "******")
	}
	return fmt.Sprintf(" (%.300q)", words)
}

var windowEnd = regexp.MustCompile(`;\s*t\s*=\s*(\d{1,5})`)

// windowLeft reads when requests are taken again, from a header such as RateLimit: "api";r=0;t=55.
func windowLeft(h http.Header) time.Duration {
	m := windowEnd.FindStringSubmatch(h.Get("RateLimit"))
	if m == nil {
		return 0
	}
	seconds, _ := strconv.Atoi(m[1])
	return time.Duration(seconds) * time.Second
}

// commit is what the hub says of a revision.
type commit struct {
	ID    string    `json:"sha"`
	Time  time.Time `json:"lastModified"`
	Gated any       `json:"gated"` // false, or how access is granted
}

// Pin implements [ufs.Pinner].
func (u *UFS) Pin(ctx context.Context) (map[string]string, error) {
	c := u.call("mount", "")
	head, err := u.commit(ctx, c)
	if err == nil && head.Gated != nil && head.Gated != false {
		err = u.checkGate(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	return map[string]string{optCommit: head.ID}, nil
}

// commit resolves the revision, once.
func (u *UFS) commit(ctx context.Context, c call) (*commit, error) {
	if head := u.head.Load(); head != nil {
		return head, nil
	}
	at := u.apiURL("revision", u.revision)
	at.RawQuery = "expand=sha&expand=lastModified" // without the names of all files
	if u.kind != "spaces" {                        // for which the hub refuses that property
		at.RawQuery += "&expand=gated"
	}
	head, _, err := ask[commit](ctx, u, c, at)
	if err != nil {
		return nil, err
	}
	if !isCommit(head.ID) || isCommit(u.revision) && head.ID != u.revision {
		return nil, c.fail(&ufs.Reason{Errno: syscall.EIO, Source: true,
			Text: fmt.Sprintf("%s gives the commit %.64q for the revision %s; use a hub or mirror that has this revision", u.endpoint.Host, head.ID, u.revision)})
	}
	u.head.CompareAndSwap(nil, &head) // a branch may move between two first calls
	return u.head.Load(), nil
}

// checkGate fails if the hub refuses the files of a gated repository. Everyone may list it, so only the first read would
// tell. A mirror need not know the call.
func (u *UFS) checkGate(ctx context.Context, c call) error {
	x, err := u.client.Do(ctx, http.MethodGet, u.apiURL("auth-check"), nil, followSecure)
	if err != nil {
		return fetch.Unanswered(c.op, c.at, err)
	}
	defer x.Close()
	if x.Header.Get("X-Error-Code") == "GatedRepo" || x.StatusCode == http.StatusUnauthorized {
		return c.fail(u.refusal(x))
	}
	return nil
}
