package s3store

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

// List implements [store.Store].
func (s *Store) List(ctx context.Context, q store.Query) (store.Page, error) {
	if !s.cfg.ListV1 {
		return s.listPage(ctx, q, minio.ListObjectsOptions{FetchOwner: new(false)})
	}
	q.StartAfter, q.Token = cmp.Or(q.Token, q.StartAfter), ""
	page, err := s.listPage(ctx, q, minio.ListObjectsOptions{UseV1: true})
	if page.More && page.Next == q.StartAfter && len(page.Objects) > 0 { // only common prefixes, and no NextMarker
		page.Next = page.Objects[len(page.Objects)-1].Key
	}
	return page, err
}

// ListVersions implements [store.Store].
func (s *Store) ListVersions(ctx context.Context, q store.Query) (store.Page, error) {
	return s.listPage(ctx, q, minio.ListObjectsOptions{WithVersions: true})
}

// listPage runs a listing of the library for one page. See [cursor].
func (s *Store) listPage(ctx context.Context, q store.Query, options minio.ListObjectsOptions) (store.Page, error) {
	options.Prefix, options.StartAfter, options.Recursive, options.MaxKeys = q.Prefix, q.StartAfter, q.Flat, cmp.Or(q.Limit, store.MaxKeys)
	ctx, c := newCall(ctx)
	listing, stop := context.WithCancel(ctx)
	defer stop()
	c.cursor = &cursor{resume: q.Token, stop: stop, page: store.Page{Objects: q.Buffer[:0]}}
	page := &c.cursor.page
	for o := range s.core.ListObjectsIter(listing, s.cfg.Bucket, options) {
		if page.More {
			break
		}
		if o.Err != nil {
			return store.Page{}, s.classify(c, o.Err)
		}
		page.Objects = append(page.Objects, listedObject(o))
	}
	page.Server = c.server()
	return *page, s.classify(c, ctx.Err())
}

func listedObject(o minio.ObjectInfo) store.Object {
	return store.Object{
		Key: o.Key, ETag: o.ETag, VersionID: o.VersionID, StorageClass: o.StorageClass, Size: o.Size, LastModified: o.LastModified,
		IsLatest: o.IsLatest, IsDeleteMarker: o.IsDeleteMarker,
	}
}

// ListUploads implements [store.UploadLister].
func (s *Store) ListUploads(ctx context.Context, prefix, token string) (store.Page, error) {
	ctx, c := newCall(ctx)
	after := parseToken(token)
	result, err := s.core.ListMultipartUploads(ctx, s.cfg.Bucket, prefix, after.key, after.id, "", 0)
	if err != nil {
		return store.Page{}, s.classify(c, err)
	}
	page := store.Page{More: result.IsTruncated, Next: position{result.NextKeyMarker, result.NextUploadIDMarker}.token(), Server: c.server()}
	for _, upload := range result.Uploads {
		page.Objects = append(page.Objects, store.Object{Key: upload.Key, UploadID: upload.UploadID, LastModified: upload.Initiated})
	}
	return page, nil
}

// Versioning implements [store.Store].
func (s *Store) Versioning(ctx context.Context) (store.Versioning, error) {
	ctx, c := newCall(ctx)
	state, err := s.core.GetBucketVersioning(ctx, s.cfg.Bucket)
	return store.Versioning{Configured: state.Status != "", Enabled: state.Enabled(), Server: c.server()}, s.classify(c, err)
}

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

// The library refuses a page of versions with an element that it does not know, such as Ceph's Tenant, and drops Google's DeletedTime. So these
// pages are read here, in S3's form and in Google's own.

// parseVersions appends the entries of a page of versions, and returns where the next page begins.
func parseVersions(body []byte, to []store.Object) (objects []store.Object, more bool, next position, err error) {
	var p markedPage
	if err := xml.Unmarshal(body, &p); err != nil {
		return nil, false, next, err
	}
	if name := p.XMLName.Local; !strings.HasSuffix(name, "Result") && !strings.HasSuffix(name, "Response") {
		return nil, false, next, fmt.Errorf("the answer is no listing of versions, but <%s>", name)
	}
	for _, e := range p.Others {
		if !e.isEntry() {
			continue
		}
		o, err := e.version(p.EncodingType == "url")
		if err != nil {
			return nil, false, next, fmt.Errorf("in a listing of versions: %w", err)
		}
		to = append(to, o)
	}
	if p.IsTruncated {
		next = p.next(p.entries())
	}
	return to, p.IsTruncated, next, nil
}

func (e pageEntry) version(escaped bool) (o store.Object, err error) {
	o = store.Object{
		Key: e.Key + e.Prefix, VersionID: cmp.Or(e.VersionID, e.Generation), ETag: strings.Trim(e.ETag, `"`), StorageClass: e.StorageClass, Size: e.Size,
		IsLatest: e.IsLatest, IsDeleteMarker: e.XMLName.Local == "DeleteMarker",
	}
	if escaped {
		if o.Key, err = url.QueryUnescape(o.Key); err != nil {
			return o, err
		}
	}
	if o.LastModified, err = parseTime(e.LastModified); err == nil {
		o.Ended, err = parseTime(e.DeletedTime)
	}
	return o, err
}

// parseTime returns the zero time for no text.
func parseTime(text string) (t time.Time, err error) {
	if text = strings.TrimSpace(text); text != "" {
		t, err = time.Parse(time.RFC3339, text)
	}
	return t.Truncate(time.Millisecond), err
}
