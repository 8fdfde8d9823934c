package proxy

import (
	"cmp"
	"encoding/base64"
	"encoding/xml"
	"math"
	"net/http"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

// maxListed is how many keys, uploads or parts a page has at most.
const maxListed = 1000

// listing is what all listings of a bucket are asked.
type listing struct {
	prefix, delimiter, encoding string
	limit                       int32
}

// listing reads the parameters. limit names the one for the size of a page.
func (q *request) listing(limit string) (l listing, err error) {
	l = listing{prefix: q.query.Get("prefix"), delimiter: q.query.Get("delimiter"), encoding: q.query.Get("encoding-type")}
	for name, values := range q.query {
		if !utf8.ValidString(values[0]) {
			return l, s3api.InvalidArgument.Errorf("%.64q is not UTF-8.", name)
		}
	}
	if l.encoding != "" && l.encoding != "url" {
		return l, s3api.InvalidArgument.Errorf("encoding-type must be url.")
	}
	l.limit, err = q.number(limit, 0, math.MaxInt32, maxListed)
	return l, err
}

// encode is a key, or a part of one, in the answer.
func (l listing) encode(key string) string {
	if l.encoding == "" {
		return key
	}
	return s3api.EscapePath(key)
}

// request asks the masters for the keys behind one. They are relative to base. It is nil if there can be none.
func (l listing) request(bucket, after string) (req *clusterpb.ListObjectsRequest, base string) {
	base = l.prefix[:strings.LastIndexByte(l.prefix, '/')+1]
	from, within := strings.CutPrefix(max(after+"\x00", base), base) // no key is empty
	if !within || base != "" && checkKey(base) != nil || l.limit == 0 {
		return nil, base
	}
	return &clusterpb.ListObjectsRequest{
		Path: object{bucket, base}.path(), Prefix: l.prefix[len(base):], Delimiter: l.delimiter, From: from, Limit: l.limit, Itself: base != "",
	}, base
}

type listedObject struct {
	Key          string
	VersionID    string `xml:"VersionId,omitempty"`
	IsLatest     bool   `xml:",omitempty"`
	LastModified string
	ETag         string
	Size         int64
	Owner        *owner
	StorageClass string
}

type commonPrefix struct{ Prefix string }

// page is what all answers to listings of objects have.
type page struct {
	result
	Name, Prefix string
	Delimiter    string `xml:",omitempty"`
	EncodingType string `xml:",omitempty"`
	MaxKeys      int32
	IsTruncated  bool

	objects  []listedObject
	prefixes []commonPrefix
	next     string // the last key or prefix, if more follow
}

// list gets the page behind a key. continued says that the key is the end of a page.
func (q *request) list(l listing, after string, continued bool) (page, error) {
	p := page{Name: q.bucket, Prefix: l.encode(l.prefix), Delimiter: l.encode(l.delimiter), EncodingType: l.encoding, MaxKeys: l.limit}
	req, base := l.request(q.bucket, after)
	var found *clusterpb.ObjectPage
	var err error
	if req != nil {
		req.Continued = continued
		found, err = q.listSources(req, l.prefix)
	}
	if req == nil || isAbsent(err) || errnoOf(err) == syscall.ENAMETOOLONG {
		_, err = q.statBucket(q.bucket)
	}
	if errnoOf(err) == syscall.EEXIST {
		err = s3api.KeyConflict.Errorf("%v", err)
	}
	for _, o := range found.GetObjects() {
		key := base + o.GetKey()
		if p.IsTruncated = found.GetTruncated(); p.IsTruncated {
			p.next = key
		}
		if o.GetCommon() {
			p.prefixes = append(p.prefixes, commonPrefix{l.encode(key)})
			continue
		}
		p.objects = append(p.objects, listedObject{
			Key: l.encode(key), LastModified: timestamp(time.UnixMilli(o.GetModifiedMs())), ETag: quoted(o.GetEtag()), Size: o.GetLength(),
			Owner: ownerOf(o.GetOwner()), StorageClass: "STANDARD",
		})
	}
	return p, err
}

// listSources asks all sources that may have keys with a prefix. The directory is absent only if none has it.
func (q *request) listSources(req *clusterpb.ListObjectsRequest, prefix string) (*clusterpb.ObjectPage, error) {
	var pages []*clusterpb.ObjectPage
	var absent error
	for _, fs := range q.sources.listing(object{q.bucket, prefix}) {
		switch p, err := fs.ListObjects(q.ctx, req); {
		case isAbsent(err):
			absent = err
		case err != nil:
			return nil, err
		default:
			pages = append(pages, p)
		}
	}
	if len(pages) == 0 {
		return nil, absent
	}
	return mergePages(pages, int(req.GetLimit())), nil
}

// listBehind lists the page behind the key in a parameter.
func (q *request) listBehind(marker string) (listing, page, error) {
	l, err := q.listing("max-keys")
	if err != nil {
		return l, page{}, err
	}
	p, err := q.list(l, q.query.Get(marker), q.query.Get(marker) != "")
	return l, p, err
}

func (q *request) listObjects() error {
	l, p, err := q.listBehind("marker")
	if err != nil {
		return err
	}
	q.send(http.StatusOK, struct {
		XMLName xml.Name `xml:"ListBucketResult"`
		page
		Marker         string
		NextMarker     string `xml:",omitempty"`
		Contents       []listedObject
		CommonPrefixes []commonPrefix
	}{page: p, Marker: l.encode(q.query.Get("marker")), NextMarker: l.encode(p.next), Contents: p.objects, CommonPrefixes: p.prefixes})
	return nil
}

// listObjectVersions lists each object as its only version. Tools empty a bucket with it.
func (q *request) listObjectVersions() error {
	l, p, err := q.listBehind("key-marker")
	if err != nil {
		return err
	}
	for i := range p.objects {
		p.objects[i].VersionID, p.objects[i].IsLatest = nullVersion, true
	}
	answer := struct {
		XMLName xml.Name `xml:"ListVersionsResult"`
		page
		KeyMarker           string
		VersionIDMarker     string `xml:"VersionIdMarker"`
		NextKeyMarker       string `xml:",omitempty"`
		NextVersionIDMarker string `xml:"NextVersionIdMarker,omitempty"`
		Version             []listedObject
		CommonPrefixes      []commonPrefix
	}{page: p, KeyMarker: l.encode(q.query.Get("key-marker")), NextKeyMarker: l.encode(p.next), Version: p.objects, CommonPrefixes: p.prefixes}
	if p.IsTruncated {
		answer.NextVersionIDMarker = nullVersion
	}
	q.send(http.StatusOK, answer)
	return nil
}

func (q *request) listObjectsV2() error {
	l, err := q.listing("max-keys")
	if err != nil {
		return err
	}
	token, start := q.query.Get("continuation-token"), q.query.Get("start-after")
	after, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || !utf8.Valid(after) {
		return s3api.InvalidArgument.Errorf("The continuation token is not one of this proxy.")
	}
	p, err := q.list(l, cmp.Or(string(after), start), token != "")
	if err != nil {
		return err
	}
	for i := range p.objects {
		if !strings.EqualFold(q.query.Get("fetch-owner"), "true") {
			p.objects[i].Owner = nil
		}
	}
	q.send(http.StatusOK, struct {
		XMLName xml.Name `xml:"ListBucketResult"`
		page
		KeyCount              int
		StartAfter            string `xml:",omitempty"`
		ContinuationToken     []string
		NextContinuationToken string `xml:",omitempty"`
		Contents              []listedObject
		CommonPrefixes        []commonPrefix
	}{
		page: p, KeyCount: len(p.objects) + len(p.prefixes), StartAfter: l.encode(start), ContinuationToken: q.query["continuation-token"],
		NextContinuationToken: base64.RawURLEncoding.EncodeToString([]byte(p.next)), Contents: p.objects, CommonPrefixes: p.prefixes,
	})
	return nil
}
