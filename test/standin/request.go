package standin

import (
	"encoding/xml"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"
)

// Op is a kind of request.
type Op string

// The kinds of requests.
const (
	List       Op = "LIST"
	Get        Op = "GET"
	Head       Op = "HEAD"
	Put        Op = "PUT"
	Copy       Op = "COPY"
	Delete     Op = "DELETE"
	DeleteMany Op = "DELETE-MANY"
	Begin      Op = "BEGIN"
	Part       Op = "PART"
	Complete   Op = "COMPLETE"
	Abort      Op = "ABORT"
	GetTags    Op = "GET-TAGS"
	GetACL     Op = "GET-ACL"
)

// Request is a request to a bucket.
type Request struct {
	*http.Request
	Op  Op
	Key string // of a listing, its prefix
}

// Refusal is an error answer.
type Refusal struct {
	Status int
	Code   string
}

// Parse reads the kind and the key of a request.
func Parse(r *http.Request) Request {
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	op, query := Op(r.Method), r.URL.Query()
	switch {
	case query.Has("uploads") && r.Method == http.MethodPost:
		op = Begin
	case query.Has("uploadId"):
		op = map[string]Op{http.MethodPut: Part, http.MethodPost: Complete, http.MethodDelete: Abort}[r.Method]
	case op == Get && query.Has("tagging"):
		op = GetTags
	case op == Get && query.Has("acl"):
		op = GetACL
	case query.Has("delete"):
		op = DeleteMany
	case r.Header.Get(copySource) != "":
		op = Copy
	case op == Get && key == "":
		op, key = List, query.Get("prefix")
	}
	return Request{r, op, key}
}

// RoundTrip implements http.RoundTripper.
func (b *Bucket) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		defer r.Body.Close()
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	w := httptest.NewRecorder()
	w.Header().Set("X-Amz-Request-Id", "1")
	w.Header().Set("Date", time.Now().UTC().Format(http.TimeFormat))
	if no := b.serve(w, Parse(r), body); no != nil {
		w.WriteHeader(no.Status)
		if r.Method != http.MethodHead {
			writeXML(w, "Error", struct{ Code, Message string }{no.Code, no.Code})
		}
	}
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

func (b *Bucket) serve(w http.ResponseWriter, r Request, body []byte) *Refusal {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.asked[r.Op]++
	if r.Op == DeleteMany {
		return b.deleteMany(w, r, body)
	}
	if no := b.refusal(r); no != nil {
		return no
	}
	switch r.Op {
	case List:
		return b.list(w, r)
	case Get, Head:
		return b.get(w, r)
	case GetTags, GetACL:
		return b.describe(w, r)
	case Put, Copy:
		return b.put(w, r, body)
	case Delete:
		switch o, etag := b.mu.objects[r.Key], r.Header.Get("If-Match"); {
		case etag == "" || !b.rules.DeleteByETag:
		case o == nil:
			return &Refusal{http.StatusNotFound, "NoSuchKey"}
		case !matches(o, etag):
			return &Refusal{http.StatusPreconditionFailed, "PreconditionFailed"}
		}
		b.set(r.Key, nil)
		w.WriteHeader(http.StatusNoContent)
		return nil
	case Begin:
		return b.begin(w, r)
	}
	return b.serveUpload(w, r, body)
}

func (b *Bucket) refusal(r Request) *Refusal {
	if r.Op != List && b.rules.LongestKey > 0 && len(r.Key) > b.rules.LongestKey {
		return &Refusal{http.StatusBadRequest, "KeyTooLongError"}
	}
	if r.Op != List && b.rules.NoMarkers && strings.HasSuffix(r.Key, "/") {
		return &Refusal{http.StatusBadRequest, "InvalidArgument"}
	}
	if no := b.checkDescription(r); no != nil {
		return no
	}
	if b.Refuse != nil {
		return b.Refuse(r)
	}
	return nil
}

func writeXML(w io.Writer, element string, body any) {
	if err := xml.NewEncoder(w).EncodeElement(body, xml.StartElement{Name: xml.Name{Local: element}}); err != nil {
		panic(err)
	}
}

func quoted(etag string) string { return `"` + etag + `"` }

// matches reports whether an object meets a condition by ETag, which may be empty.
func matches(o *Object, condition string) bool {
	return condition == "" || strings.Trim(condition, `"`) == o.ETag
}
