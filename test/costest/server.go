// Package costest is a server for tests that speaks the protocol of Tencent's COS as its documents say, and is as strict: the
// bucket is in the host's name, payloads are not sent in signed chunks, a deletion of many keys has a Content-MD5, parts have at
// least 1 MB except the last, listings go by marker with at most 1,000 keys a page, and both ways to sign are checked. The objects
// are those of a [standin.Bucket].
package costest

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"hash/crc64"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/test/standin"
)

// Server is a store with one bucket.
type Server struct {
	Bucket     string // with its appid
	Suffix     string // of the host's name, with the port: bucket.Suffix is on loopback
	ID, Secret string

	// Fault, if not nil, may answer a request itself, badly. It is true if it did.
	Fault func(w http.ResponseWriter, r *http.Request) bool

	bucket *standin.Bucket
	mu     struct {
		sync.Mutex
		asked   map[string]int
		renewed string // the secret, if it is no longer Secret
	}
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
	s.bucket, s.mu.asked = standin.New(standin.Rules{Forbid: true, NoListV2: true}), map[string]int{}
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
func (s *Server) Put(key string, data []byte) { s.bucket.Put(key, data) }

// Describe gives an object the headers that a request to put it may have had.
func (s *Server) Describe(key string, header http.Header) { s.bucket.Describe(key, header) }

// Entry is what the bucket's owner knows of an object.
type Entry struct {
	Key, ETag string
	Size      int
	Modified  time.Time
	Header    http.Header // of the request that made it
}

// Entries describes all objects, in the order of their keys.
func (s *Server) Entries() (all []Entry) {
	objects := s.bucket.Objects()
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		o := objects[key]
		all = append(all, Entry{key, o.ETag, len(o.Data), o.Modified, o.Header})
	}
	return all
}

// Get is an object as the bucket's owner sees it; ok says whether it is there.
func (s *Server) Get(key string) (data []byte, ok bool) {
	if o := s.bucket.Object(key); o != nil {
		return o.Data, true
	}
	return nil, false
}

// Remove removes a key, and all that are below it.
func (s *Server) Remove(key string) {
	for k := range s.bucket.Objects() {
		if k == key || strings.HasPrefix(k, key+"/") {
			s.bucket.Delete(k)
		}
	}
}

// Clear removes all objects.
func (s *Server) Clear() {
	for key := range s.bucket.Objects() {
		s.bucket.Delete(key)
	}
}

// Uploads is how many uploads are neither complete nor given up.
func (s *Server) Uploads() int { return s.bucket.Uploads() }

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
	if no := s.check(r, body); no != nil {
		Refuse(w, no.status, no.code, no.text)
		return
	}
	s.serve(w, r, body)
}

// Refuse answers with an error as COS does.
func Refuse(w http.ResponseWriter, status int, code, text string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, "<?xml version='1.0' encoding='utf-8' ?>\n<Error><Code>%s</Code><Message>%s</Message><Resource>/</Resource><RequestId>test</RequestId><TraceId>test</TraceId></Error>", code, text)
}

// check refuses what COS does not take, and other stores do.
func (s *Server) check(r *http.Request, body []byte) *refusal {
	payload, sum := r.Header.Get("X-Amz-Content-Sha256"), r.Header.Get("Content-Md5")
	switch host, _, _ := strings.Cut(r.Host, "."); {
	case host != s.Bucket:
		return &refusal{403, "PathStyleDomainForbidden", "The bucket you are attempting to access must be addressed using the specified endpoint."}
	case strings.HasPrefix(payload, "STREAMING") || strings.Contains(r.Header.Get("Content-Encoding"), "aws-chunked") || r.Header.Get("X-Amz-Trailer") != "":
		return &refusal{400, "InvalidArgument", "aws-chunked is not supported"}
	case !s.signed(r, payload):
		return &refusal{403, "SignatureDoesNotMatch", "The Signature you specified is invalid."}
	case sum != "" && sum != base64.StdEncoding.EncodeToString(new(md5.Sum(body))[:]):
		return &refusal{400, "BadDigest", "The Content-MD5 you specified did not match what we received."}
	case sum == "" && r.URL.Query().Has("delete"):
		return &refusal{400, "MissingRequestHeader", "Missing required header for this request: Content-MD5"}
	case len(strings.TrimPrefix(r.URL.Path, "/")) > 850:
		return &refusal{400, "InvalidURI", "Could not parse the specified URI."}
	}
	return nil
}

// serve passes a request on to the bucket, which wants its name in the path and Amazon's headers.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	r = r.Clone(r.Context())
	r.URL.Path, r.URL.RawPath, r.Body = "/"+s.Bucket+r.URL.Path, "", io.NopCloser(bytes.NewReader(body))
	if from := r.Header.Get("X-Cos-Copy-Source"); from != "" {
		r.Header.Set("X-Amz-Copy-Source", from)
	}
	answer, _ := s.bucket.RoundTrip(r) // only the reading of the body can fail
	defer answer.Body.Close()
	answer.Header.Del("X-Amz-Request-Id")
	maps.Copy(w.Header(), answer.Header)
	if op := standin.Parse(r).Op; op == standin.Put || op == standin.Part { // COS's own clients compare it
		w.Header().Set("X-Cos-Hash-Crc64ecma", strconv.FormatUint(crc64.Checksum(body, crc64.MakeTable(crc64.ECMA)), 10))
	}
	w.WriteHeader(answer.StatusCode)
	_, _ = io.Copy(w, answer.Body) // the client may have gone
}
