package hf

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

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
