package hf

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link/fetch"
)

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
