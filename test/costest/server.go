// Package costest is a server for tests that speaks the protocol of Tencent's COS as its documents say, and is as strict: the
// bucket is in the host's name, payloads are not sent in signed chunks, a deletion of many keys has a Content-MD5, parts have at
// least 1 MB except the last, listings go by marker with at most 1,000 keys a page, and both ways to sign are checked.
package costest

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"hash/crc64"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// leastPart is the shortest part of an upload but the last.
const leastPart = 1 << 20

// Server is a store with one bucket.
type Server struct {
	Bucket     string // with its appid
	Suffix     string // of the host's name, with the port: bucket.Suffix is on loopback
	ID, Secret string

	// Fault, if not nil, may answer a request itself, badly. It is true if it did.
	Fault func(w http.ResponseWriter, r *http.Request) bool

	mu struct {
		sync.Mutex
		objects map[string]object
		uploads map[string]*upload
		asked   map[string]int
		next    int
		renewed string // the secret, if it is no longer Secret
	}
}

type object struct {
	data     []byte
	etag     string
	crc      string // as COS names it in a header
	header   http.Header
	modified time.Time
}

type upload struct {
	key    string
	header http.Header
	begun  time.Time
	parts  map[int]object
}

// Start starts a server that ends with the test.
func Start(t testing.TB) *Server { return start(t, (*httptest.Server).Start) }

// StartTLS is Start for https, with a certificate for *.cos.localhost.
func StartTLS(t testing.TB, certificate tls.Certificate) *Server {
	return start(t, func(listener *httptest.Server) {
		listener.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
		listener.Config.ErrorLog = log.New(io.Discard, "", 0) // clients that do not trust it are part of the tests
		listener.StartTLS()
	})
}

func start(t testing.TB, begin func(*httptest.Server)) *Server {
	s := &Server{Bucket: "data-1250000000", ID: "AKIDowner", Secret: "owners-secret"}
	s.mu.objects, s.mu.uploads, s.mu.asked = map[string]object{}, map[string]*upload{}, map[string]int{}
	listener := httptest.NewUnstartedServer(s)
	begin(listener)
	t.Cleanup(listener.Close)
	s.Suffix = "cos.localhost" + listener.URL[strings.LastIndexByte(listener.URL, ':'):]
	return s
}

// Renew gives the owner another secret. The one before is refused from now on.
func (s *Server) Renew(secret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.renewed = secret
}

func (s *Server) secret() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.mu.renewed, s.Secret)
}

// Asked is how many requests of a kind came: LIST, GET, HEAD, PUT, POST, DELETE.
func (s *Server) Asked(kind string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.asked[kind]
}

// Put puts an object as the bucket's owner.
func (s *Server) Put(key string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.objects[key] = newObject(data, http.Header{})
}

// Describe gives an object the headers that a request to put it may have had.
func (s *Server) Describe(key string, header http.Header) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.objects[key]
	o.header = header
	s.mu.objects[key] = o
}

// Entry is what the bucket's owner knows of an object.
type Entry struct {
	Key, ETag string
	Size      int
	Modified  time.Time
	Header    http.Header // of the request that made it
}

// Entries describes all objects, in the order of their keys.
func (s *Server) Entries() (all []Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range s.keys() {
		o := s.mu.objects[key]
		all = append(all, Entry{key, o.etag, len(o.data), o.modified, o.header})
	}
	return all
}

// Get is an object as the bucket's owner sees it; ok says whether it is there.
func (s *Server) Get(key string) (data []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, ok := s.mu.objects[key]
	return o.data, ok
}

// Remove removes a key, and all that are below it.
func (s *Server) Remove(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.mu.objects {
		if k == key || strings.HasPrefix(k, key+"/") {
			delete(s.mu.objects, k)
		}
	}
}

// Clear removes all objects.
func (s *Server) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.mu.objects)
}

// Uploads is how many uploads are neither complete nor given up.
func (s *Server) Uploads() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.uploads)
}

func newObject(data []byte, header http.Header) object {
	sum, crc := md5.Sum(data), crc64.Checksum(data, crc64.MakeTable(crc64.ECMA))
	return object{data: data, etag: hex.EncodeToString(sum[:]), crc: strconv.FormatUint(crc, 10), header: header, modified: time.Now().UTC().Truncate(time.Second)}
}

// refusal is an error answer.
type refusal struct {
	status     int
	code, text string
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Cos-Request-Id", "test")
	w.Header().Set("Server", "tencent-cos")
	kind := r.Method
	if r.Method == http.MethodGet && r.URL.Path == "/" {
		kind = "LIST"
	}
	s.mu.Lock()
	s.mu.asked[kind]++
	s.mu.Unlock()
	if s.Fault != nil && s.Fault(w, r) {
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	if no := s.serve(w, r, body); no != nil {
		Refuse(w, no.status, no.code, no.text)
	}
}

// Refuse answers with an error as COS does.
func Refuse(w http.ResponseWriter, status int, code, text string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, "<?xml version='1.0' encoding='utf-8' ?>\n<Error><Code>%s</Code><Message>%s</Message><Resource>/</Resource><RequestId>test</RequestId><TraceId>test</TraceId></Error>", code, text)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, body []byte) *refusal {
	payload := r.Header.Get("X-Amz-Content-Sha256")
	switch host, _, _ := strings.Cut(r.Host, "."); {
	case host != s.Bucket:
		return &refusal{403, "PathStyleDomainForbidden", "The bucket you are attempting to access must be addressed using the specified endpoint."}
	case strings.HasPrefix(payload, "STREAMING") || strings.Contains(r.Header.Get("Content-Encoding"), "aws-chunked") || r.Header.Get("X-Amz-Trailer") != "":
		return &refusal{400, "InvalidArgument", "aws-chunked is not supported"}
	case !s.signed(r, payload):
		return &refusal{403, "SignatureDoesNotMatch", "The Signature you specified is invalid."}
	}
	if sum := r.Header.Get("Content-Md5"); sum != "" {
		if is := md5.Sum(body); base64.StdEncoding.EncodeToString(is[:]) != sum {
			return &refusal{400, "BadDigest", "The Content-MD5 you specified did not match what we received."}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	key, query := strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query()
	switch {
	case key == "" && r.Method == http.MethodGet && query.Has("uploads"):
		return s.listUploads(w, query)
	case key == "" && r.Method == http.MethodGet:
		return s.list(w, query)
	case key == "" && r.Method == http.MethodPost && query.Has("delete"):
		return s.deleteMany(w, r, body)
	case key == "" || len(key) > 850:
		return &refusal{400, "InvalidURI", "Could not parse the specified URI."}
	case query.Has("uploads"):
		s.mu.next++
		id := fmt.Sprintf("upload%d", s.mu.next)
		s.mu.uploads[id] = &upload{key: key, header: r.Header.Clone(), begun: time.Now(), parts: map[int]object{}}
		return answer(w, initiated{Bucket: s.Bucket, Key: key, UploadID: id})
	case query.Has("uploadId"):
		return s.serveUpload(w, r, query.Get("uploadId"), key, body)
	case r.Method == http.MethodPut:
		return s.put(w, r, key, body)
	case r.Method == http.MethodDelete:
		delete(s.mu.objects, key)
		w.WriteHeader(http.StatusNoContent)
		return nil
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return s.get(w, r, key)
	}
	return &refusal{405, "MethodNotAllowed", "The specified method is not allowed against this resource."}
}

func (s *Server) get(w http.ResponseWriter, r *http.Request, key string) *refusal {
	o, there := s.mu.objects[key]
	if !there {
		return &refusal{404, "NoSuchKey", "The specified key does not exist."}
	}
	for name, values := range o.header {
		if strings.HasPrefix(name, "X-Amz-Meta-") || strings.HasPrefix(name, "X-Cos-Meta-") || strings.HasPrefix(name, "X-Amz-Server-Side-Encryption") ||
			slices.Contains([]string{"Content-Type", "Content-Encoding", "Cache-Control", "X-Amz-Storage-Class"}, name) {
			w.Header()[name] = values
		}
	}
	w.Header().Set("ETag", `"`+o.etag+`"`)
	w.Header().Set("X-Cos-Hash-Crc64ecma", o.crc)
	if o.header.Get("Content-Encoding") != "" && r.Header.Get("Range") == "" { // ServeContent leaves it out then
		w.Header().Set("Content-Length", strconv.Itoa(len(o.data)))
	}
	http.ServeContent(w, r, "", o.modified, bytes.NewReader(o.data))
	return nil
}

// source is the object that a request wants to be copied from.
func (s *Server) source(r *http.Request) (o object, copies bool, no *refusal) {
	from := r.Header.Get("X-Amz-Copy-Source") + r.Header.Get("X-Cos-Copy-Source")
	if from == "" {
		return o, false, nil
	}
	key, ok := s.keyOf(from)
	o, there := s.mu.objects[key]
	if !ok || !there {
		return o, true, &refusal{404, "NoSuchKey", "The specified key does not exist."}
	}
	if match := r.Header.Get("X-Amz-Copy-Source-If-Match"); match != "" && strings.Trim(match, `"`) != o.etag {
		return o, true, &refusal{412, "PreconditionFailed", "At least one of the pre-conditions you specified did not hold."}
	}
	if part := r.Header.Get("X-Amz-Copy-Source-Range"); part != "" {
		var first, last int
		if _, err := fmt.Sscanf(part, "bytes=%d-%d", &first, &last); err != nil || last >= len(o.data) {
			return o, true, &refusal{416, "InvalidRange", "The requested range cannot be satisfied."}
		}
		o.data = o.data[first : last+1]
	}
	return o, true, nil
}

// forbidden refuses a request that would replace an object and has asked not to.
func (s *Server) forbidden(r *http.Request, key string) *refusal {
	if _, there := s.mu.objects[key]; there && r.Header.Get("X-Cos-Forbid-Overwrite") == "true" {
		return &refusal{409, "FileAlreadyExists", "File already exists."}
	}
	return nil
}

func (s *Server) put(w http.ResponseWriter, r *http.Request, key string, body []byte) *refusal {
	from, copies, no := s.source(r)
	if no != nil {
		return no
	}
	if no := s.forbidden(r, key); no != nil {
		return no
	}
	made := newObject(body, r.Header.Clone())
	if copies {
		made = newObject(from.data, from.header)
		if r.Header.Get("X-Amz-Metadata-Directive") == "REPLACE" {
			made.header = r.Header.Clone()
		}
	}
	s.mu.objects[key] = made
	if copies {
		return answer(w, copied{ETag: `"` + made.etag + `"`, LastModified: made.modified.Format(time.RFC3339)})
	}
	w.Header().Set("ETag", `"`+made.etag+`"`)
	w.Header().Set("X-Cos-Hash-Crc64ecma", made.crc)
	return nil
}

// serveUpload serves the requests of one upload: its parts, its end.
func (s *Server) serveUpload(w http.ResponseWriter, r *http.Request, id, key string, body []byte) *refusal {
	u := s.mu.uploads[id]
	if u == nil || u.key != key {
		return &refusal{404, "NoSuchUpload", "The specified multipart upload does not exist."}
	}
	switch r.Method {
	case http.MethodDelete:
		delete(s.mu.uploads, id)
		w.WriteHeader(http.StatusNoContent)
		return nil
	case http.MethodPut:
		number, err := strconv.Atoi(r.URL.Query().Get("partNumber"))
		if err != nil || number < 1 || number > 10_000 {
			return &refusal{400, "InvalidArgument", "partNumber"}
		}
		from, copies, no := s.source(r)
		if no != nil {
			return no
		}
		if copies {
			body = from.data
		}
		part := newObject(body, nil)
		u.parts[number] = part
		if copies {
			return answer(w, copied{ETag: `"` + part.etag + `"`, LastModified: part.modified.Format(time.RFC3339)})
		}
		w.Header().Set("ETag", `"`+part.etag+`"`)
		w.Header().Set("X-Cos-Hash-Crc64ecma", part.crc)
		return nil
	case http.MethodPost:
		if no := s.forbidden(r, key); no != nil {
			return no
		}
		return s.complete(w, id, u, body)
	}
	return &refusal{405, "MethodNotAllowed", "The specified method is not allowed against this resource."}
}

func (s *Server) complete(w http.ResponseWriter, id string, u *upload, body []byte) *refusal {
	var wanted struct {
		Part []struct {
			PartNumber int
			ETag       string
		}
	}
	if err := xml.Unmarshal(body, &wanted); err != nil || len(wanted.Part) == 0 {
		return &refusal{400, "MalformedXML", "The XML you provided was not well-formed."}
	}
	var data, sums []byte
	for i, p := range wanted.Part {
		part, there := u.parts[p.PartNumber]
		switch {
		case !there || part.etag != strings.Trim(p.ETag, `"`):
			return &refusal{400, "InvalidPart", "One or more of the specified parts could not be found."}
		case i > 0 && wanted.Part[i-1].PartNumber >= p.PartNumber:
			return &refusal{400, "InvalidPartOrder", "The list of parts was not in ascending order."}
		case i < len(wanted.Part)-1 && len(part.data) < leastPart:
			return &refusal{400, "EntityTooSmall", "Your proposed upload is smaller than the minimum allowed object size."}
		}
		sum, _ := hex.DecodeString(part.etag)
		data, sums = append(data, part.data...), append(sums, sum...)
	}
	made := newObject(data, u.header)
	sum := md5.Sum(sums)
	made.etag = fmt.Sprintf("%x-%d", sum, len(wanted.Part))
	s.mu.objects[u.key] = made
	delete(s.mu.uploads, id)
	w.Header().Set("X-Cos-Hash-Crc64ecma", made.crc)
	return answer(w, completed{Location: "http://" + s.Bucket + "." + s.Suffix + "/" + u.key, Bucket: s.Bucket, Key: u.key, ETag: `"` + made.etag + `"`})
}

func (s *Server) deleteMany(w http.ResponseWriter, r *http.Request, body []byte) *refusal {
	var wanted struct {
		Object []struct{ Key string }
	}
	err := xml.Unmarshal(body, &wanted)
	switch {
	case r.Header.Get("Content-Md5") == "":
		return &refusal{400, "MissingRequestHeader", "Missing required header for this request: Content-MD5"}
	case err != nil || len(wanted.Object) == 0 || len(wanted.Object) > 1000:
		return &refusal{400, "MalformedXML", "The XML you provided was not well-formed."}
	}
	var done deleted
	for _, o := range wanted.Object {
		delete(s.mu.objects, o.Key)
		done.Deleted = append(done.Deleted, key{o.Key})
	}
	return answer(w, done)
}

// keys are the bucket's keys in their order.
func (s *Server) keys() []string {
	all := make([]string, 0, len(s.mu.objects))
	for k := range s.mu.objects {
		all = append(all, k)
	}
	slices.Sort(all)
	return all
}
