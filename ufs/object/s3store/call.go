package s3store

import (
	"context"
	"net/http"
	"strings"
	"time"

	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// call is what a method and the round trippers tell each other about one request.
type call struct {
	extra       http.Header // of a write: what the library has no option for, or would drop
	subresource string      // see [Store.subresource]
	batch       *batch      // not nil: the request removes many keys
	cursor      *cursor     // not nil: the request lists keys or versions
	keepsBody   bool        // the method reads the lifecycle rules itself

	request       *http.Request // the last one that was answered
	status        int           // of its response
	header        http.Header
	body          []byte // with keepsBody or subresource, of a success
	retryAfter    time.Duration
	temporaryKeys bool // the request had a session token, or one of OAuth
	foreign       bool // no header of the response is a store's: something in between sent it
}

type callKey struct{}

func newCall(ctx context.Context) (context.Context, *call) {
	c := &call{}
	return context.WithValue(ctx, callKey{}, c), c
}

func callOf(r *http.Request) *call {
	if c, ok := r.Context().Value(callKey{}).(*call); ok {
		return c
	}
	return &call{}
}

// record notes what the library does not tell of a response.
func (c *call) record(r *http.Request, answer *http.Response) {
	h := answer.Header
	if r.Method == http.MethodHead {
		h = h.Clone() // the library decodes metadata in place
	}
	c.request, c.status, c.header, c.retryAfter = r, answer.StatusCode, h, link.RetryAfter(h, time.Now())
	c.temporaryKeys = r.Header.Get("X-Amz-Security-Token") != "" || strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ")
	c.foreign = h.Get("X-Amz-Request-Id") == "" && h.Get("X-Amzn-Requestid") == "" && h.Get("X-Cos-Request-Id") == "" &&
		!strings.Contains(h.Get("Content-Type"), "xml")
}

// made describes the object that the request has made.
func (c *call) made(etag string) store.Object {
	return store.Object{ETag: strings.Trim(etag, `"`), VersionID: c.header.Get("X-Amz-Version-Id"), LastModified: dateOf(c.header)}
}

func (c *call) server() store.Server {
	name := c.header.Get("Server")
	date, _ := http.ParseTime(c.header.Get("Date")) // zero without one
	return store.Server{
		Date:               date,
		ListsEmptyPrefixes: strings.HasPrefix(name, "SeaweedFS"),
		RedatesVersions:    strings.EqualFold(name, "versitygw"),
	}
}

// dateOf returns the time of a response; by this host's clock if it has none.
func dateOf(h http.Header) time.Time {
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		return date
	}
	return time.Now()
}
