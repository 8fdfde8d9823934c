package s3store

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"goosefs/ufs/object/store"
)

// cursor confines a listing of the library to one page. Its listings that take a context neither take a token nor return one. So the
// token is handed to it in an empty first page, which costs no request, and the next token is read from its request for the next page,
// which is not sent.
type cursor struct {
	resume  string // the token to begin with; "": none, or the library has it
	fetched bool
	stop    func()     // cancels the listing. After any other error the library would pause first
	page    store.Page // [cutObjects] finds most objects, and the library the rest
}

// paging serves the [cursor] of a listing, and corrects its markers.
type paging struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (p paging) RoundTrip(r *http.Request) (*http.Response, error) {
	if !IsListing(r) {
		return p.next.RoundTrip(r)
	}
	at, query := callOf(r).cursor, r.URL.Query()
	switch {
	case at == nil:
	case at.resume != "":
		body := emptyPage(query, at.resume)
		at.resume = ""
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
	case at.fetched:
		at.page.More, at.page.Next = true, query.Get("continuation-token")+query.Get("marker")
		at.stop()
		return nil, context.Canceled
	}
	answer, err := p.next.RoundTrip(r)
	if err != nil || answer.StatusCode != http.StatusOK {
		return answer, err
	}
	if at != nil {
		if at.fetched = true; query.Has("versions") {
			at.takeVersions(answer)
			return answer, nil
		}
		at.page.Objects = takeObjects(answer, at.page.Objects)
	}
	if !query.Has("list-type") {
		correctMarkers(query, answer)
	}
	return answer, nil
}

// takeVersions reads a page of versions, and leaves the library an empty last one.
func (c *cursor) takeVersions(answer *http.Response) {
	body, err := io.ReadAll(answer.Body)
	answer.Body.Close()
	var next position
	if err == nil {
		c.page.Objects, c.page.More, next, err = parseVersions(body, c.page.Objects)
	}
	if c.page.More {
		c.page.Next = next.token()
	}
	if answer.Body = io.NopCloser(strings.NewReader("<ListVersionsResult/>")); err != nil {
		answer.Body = io.NopCloser(failedReader{err})
	}
}

// emptyPage returns a page after which the library continues at a token.
func emptyPage(query url.Values, token string) string {
	if !query.Has("versions") {
		return fmt.Sprintf("<ListBucketResult><IsTruncated>true</IsTruncated>%s</ListBucketResult>", xmlElement("NextContinuationToken", token))
	}
	after := parseToken(token)
	return fmt.Sprintf("<ListVersionsResult><IsTruncated>true</IsTruncated><EncodingType>url</EncodingType>%s%s</ListVersionsResult>",
		xmlElement("NextKeyMarker", url.QueryEscape(after.key)), xmlElement("NextVersionIdMarker", after.id))
}

// token puts the id first: it comes from XML, and so has no NUL.
func (p position) token() string { return p.id + "\x00" + p.key }

func parseToken(token string) (p position) {
	p.id, p.key, _ = strings.Cut(token, "\x00")
	return p
}
