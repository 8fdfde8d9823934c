package proxy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/rights"
	"goosefs/roles/proxy/s3api"
)

// request is one of a client, with its answer.
type request struct {
	proxy *Proxy
	w     http.ResponseWriter
	r     *http.Request
	conn  *conn
	id    string
	query url.Values
	object

	// Once it is verified:
	ctx       context.Context
	signature s3api.Signature
	user      string
	sources   sources    // with the clients that act for user
	fs        *client.FS // the one that has the object

	originals []rights.File // of the bytes that it copies

	answering bool // the status is sent
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	q := &request{proxy: p, w: w, r: r, conn: r.Context().Value(connKey{}).(*conn), id: fmt.Sprintf("%016X", rand.Uint64())}
	w.Header()["x-amz-request-id"] = []string{q.id}
	if r.ContentLength != 0 { // package http reads what is left of a refused body
		q.conn.SetReadDeadline(began.Add(p.options.Timeout))
	}
	running := p.running.Add(1)
	defer func() {
		p.answered.Store(int64(time.Since(p.started)))
		p.running.Add(-1)
	}()
	if running > int64(p.options.Requests) {
		q.fail(s3api.SlowDown.Errorf("The proxy has %d requests under way (goosefs.proxy.requests.max).", p.options.Requests))
		return
	}
	op, err := q.admit()
	if err != nil {
		q.fail(err)
		return
	}
	if q.sources = p.sources; p.options.Key.ID == "" {
		fs, done := p.users.client(q.user)
		defer done()
		q.sources = sources{{scope(p.options.Scope), fs}}
	}
	if err := q.chooseSource(op); err != nil {
		q.fail(err)
		return
	}
	defer func() { p.counts.took.Of(op.name).Observe(time.Since(began)) }()
	if err := op.run(q); err != nil {
		q.fail(q.explain(err))
	}
}

// admit verifies the request, and finds its operation.
func (q *request) admit() (op operation, err error) {
	if plain := q.proxy.options.Plain; plain != nil && !q.conn.encrypted() {
		if from, _ := netip.ParseAddrPort(q.r.RemoteAddr); !plain(from.Addr().Unmap()) {
			return op, s3api.AccessDenied.Errorf("This proxy requires TLS: use https, or name your network in goosefs.security.unverified.networks.")
		}
	}
	if q.query, err = url.ParseQuery(strings.ReplaceAll(q.r.URL.RawQuery, ";", "%3B")); err != nil {
		return op, s3api.InvalidArgument.Errorf("The query cannot be read: %v.", err)
	}
	if err := q.verify(); err != nil {
		return op, err
	}
	q.ctx = client.WithDefaultWriteType(q.r.Context(), q.proxy.options.Writes)
	target, err := q.target()
	if err != nil {
		return op, err
	}
	if q.object, err = parseObject(target); err != nil {
		return op, err
	}
	return route(q.r.Method, q.object, q.query, q.r.Header)
}

func (q *request) verify() error {
	claim, err := s3api.ParseClaim(q.r, q.query)
	if err != nil {
		return err
	}
	key, err := q.proxy.users.key(q.r.Context(), claim.KeyID)
	if _, told := errors.AsType[*s3api.Error](err); err != nil && !told { // the caller is nobody yet, and the text may name hosts
		q.proxy.log.Warn("cannot look up an access key", "err", err)
		err = s3api.ServiceUnavailable.Errorf("The proxy cannot look up keys; its log says why.")
	}
	if err != nil {
		return err
	}
	if q.signature, err = claim.Verify(q.r, q.query, key.secret, time.Now()); err != nil {
		return err
	}
	q.user = key.user
	for name, values := range q.query { // a presigned URL may have headers in it; SDKs put the checksum of no bytes there
		if name = strings.ToLower(name); strings.HasPrefix(name, "x-amz-") && !strings.Contains(name, "-checksum-") {
			q.r.Header[http.CanonicalHeaderKey(name)] = values
		}
	}
	return nil
}

// number is a parameter of the query from least to most, or otherwise if it is not there.
func (q *request) number(name string, least, most, otherwise int64) (int32, error) {
	n, err := otherwise, error(nil)
	if q.query.Has(name) {
		if n, err = strconv.ParseInt(q.query.Get(name), 10, 32); err != nil || n < least || n > most {
			return 0, s3api.InvalidArgument.Errorf("%s must be a number from %d to %d.", name, least, most)
		}
	}
	return int32(n), nil
}

// buffer lends memory for bytes that pass through, until done is called.
func (q *request) buffer() (buffer []byte, done func()) {
	b := q.proxy.buffers.Get().(*[bufferSize]byte)
	return b[:], func() { q.proxy.buffers.Put(b) }
}

// operation is a call of S3.
type operation struct {
	name       string
	run        func(*request) error
	parameters string // of the query that it knows, each between spaces
}

// route finds the operation of a request. One that has a parameter or a header which would mean something else is not implemented:
// taken for the plain operation, PUT ?acl would overwrite the object.
func route(method string, o object, query url.Values, h http.Header) (operation, error) {
	var op operation
	switch {
	case o.key != "":
		op = onObject(method, query, h.Get("X-Amz-Copy-Source") != "")
	case o.bucket != "":
		op = onBucket(method, query)
	case method == http.MethodGet:
		op = operation{"ListBuckets", (*request).listBuckets, "prefix max-buckets continuation-token bucket-region"}
	}
	for name := range query {
		if !strings.HasPrefix(strings.ToLower(name), "x-") && !slices.Contains(strings.Fields(op.parameters), name) {
			return op, s3api.NotImplemented.Errorf("%s with ?%.64s is not implemented.", method, name)
		}
	}
	if op.run == nil {
		return op, s3api.NotImplemented.Errorf("This %.16s request is not implemented.", method)
	}
	if query.Has("versionId") && query.Get("versionId") != nullVersion {
		return op, errVersion()
	}
	for name, values := range h {
		if unsupported(strings.ToLower(name), strings.Join(values, ",")) {
			return op, s3api.NotImplemented.Errorf("The header %s is not implemented, or not with this value.", strings.ToLower(name))
		}
	}
	return op, nil
}

// nullVersion is the only version of an object in a bucket without versioning.
const nullVersion = "null"

func errVersion() error {
	return s3api.InvalidArgument.Errorf("Invalid version id specified: objects have no versions but %s.", nullVersion)
}

func onBucket(method string, query url.Values) operation {
	const listing = "prefix delimiter encoding-type "
	switch get := method == http.MethodGet; {
	case get && query.Has("location"):
		return operation{"GetBucketLocation", (*request).getBucketLocation, "location"}
	case get && query.Has("uploads"):
		return operation{"ListMultipartUploads", (*request).listMultipartUploads, listing + "uploads max-uploads key-marker upload-id-marker"}
	case get && query.Has("versions"):
		return operation{"ListObjectVersions", (*request).listObjectVersions, listing + "versions max-keys key-marker version-id-marker"}
	case get && query.Get("list-type") == "2":
		return operation{"ListObjectsV2", (*request).listObjectsV2, listing + "list-type max-keys continuation-token start-after fetch-owner"}
	case get:
		return operation{"ListObjects", (*request).listObjects, listing + "max-keys marker"}
	case method == http.MethodHead:
		return operation{"HeadBucket", (*request).headBucket, ""}
	case method == http.MethodPut:
		return operation{"CreateBucket", (*request).createBucket, ""}
	case method == http.MethodDelete:
		return operation{"DeleteBucket", (*request).deleteBucket, ""}
	case method == http.MethodPost && query.Has("delete"):
		return operation{"DeleteObjects", (*request).deleteObjects, "delete"}
	}
	return operation{}
}

func onObject(method string, query url.Values, copies bool) operation {
	const reading = "versionId partNumber response-cache-control response-content-disposition response-content-encoding " +
		"response-content-language response-content-type response-expires"
	switch upload := query.Has("uploadId"); {
	case query.Has("tagging"):
		return onTags(method)
	case upload && method == http.MethodGet:
		return operation{"ListParts", (*request).listParts, "uploadId max-parts part-number-marker encoding-type"}
	case upload && method == http.MethodPut && copies:
		return operation{"UploadPartCopy", (*request).uploadPartCopy, "uploadId partNumber"}
	case upload && method == http.MethodPut:
		return operation{"UploadPart", (*request).uploadPart, "uploadId partNumber"}
	case upload && method == http.MethodPost:
		return operation{"CompleteMultipartUpload", (*request).completeMultipartUpload, "uploadId"}
	case upload && method == http.MethodDelete:
		return operation{"AbortMultipartUpload", (*request).abortMultipartUpload, "uploadId"}
	case method == http.MethodPost && query.Has("uploads"):
		return operation{"CreateMultipartUpload", (*request).createMultipartUpload, "uploads"}
	case method == http.MethodGet:
		return operation{"GetObject", (*request).getObject, reading}
	case method == http.MethodHead:
		return operation{"HeadObject", (*request).getObject, reading}
	case method == http.MethodPut && copies:
		return operation{"CopyObject", (*request).copyObject, ""}
	case method == http.MethodPut:
		return operation{"PutObject", (*request).putObject, ""}
	case method == http.MethodDelete:
		return operation{"DeleteObject", (*request).deleteObject, "versionId"}
	}
	return operation{}
}

func onTags(method string) operation {
	const parameters = "tagging versionId"
	switch method {
	case http.MethodGet:
		return operation{"GetObjectTagging", (*request).getObjectTagging, parameters}
	case http.MethodPut:
		return operation{"PutObjectTagging", (*request).putObjectTagging, parameters}
	case http.MethodDelete:
		return operation{"DeleteObjectTagging", (*request).deleteObjectTagging, parameters}
	}
	return operation{}
}

// unsupported says whether a header asks for something that a client must not believe it has got.
func unsupported(name, value string) bool {
	name, amazon := strings.CutPrefix(name, "x-amz-")
	switch {
	case !amazon || value == "":
		return false
	case name == "acl":
		return value != "private" && value != "bucket-owner-full-control"
	case name == "storage-class":
		return value != "STANDARD"
	case name == "bucket-object-lock-enabled":
		return !strings.EqualFold(value, "false")
	}
	return slices.ContainsFunc([]string{
		"grant-", "server-side-encryption", "copy-source-server-side-encryption", "object-lock-", "website-", "write-offset-", "if-match-",
	}, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
