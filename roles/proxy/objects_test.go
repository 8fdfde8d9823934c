package proxy

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"github.com/minio/minio-go/v7/pkg/signer"
)

func sumOf(a s3api.Algorithm, data string) string {
	h := a.New()
	io.WriteString(h, data)
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func TestPutAndGet(t *testing.T) {
	s := start(t, rolestest.Options{})
	want := map[string]string{"a b/": ""}
	for _, size := range []int{0, 1, client.MaxContent, client.MaxContent + 1, bufferSize, blockSize, 2*blockSize + 5} {
		data, key := noise(1, size), fmt.Sprint("/bkt/a%20b/%C3%A4+", size)
		etag := fmt.Sprintf(`ETag: "%x"`, md5.Sum([]byte(data)))
		s.do("PUT "+key, data, "Content-Type: text/x", "X-Amz-Meta-Of: me", "X-Amz-Checksum-Crc32c: "+sumOf(s3api.CRC32C, data)).ok().has(etag)
		s.do("GET "+key, "", "X-Amz-Checksum-Mode: ENABLED").is(200, data).has(etag, "Content-Type: text/x", "X-Amz-Meta-Of: me", "X-Amz-Checksum-Crc32c: "+sumOf(s3api.CRC32C, data))
		s.do("HEAD "+apiPrefix+key, "").is(200, "").has(etag, fmt.Sprint("Content-Length: ", size))
		if size > 10 {
			s.do("GET "+key, "", "Range: bytes=3-", "X-Amz-Checksum-Mode: ENABLED").is(206, data[3:]).has("X-Amz-Checksum-Crc32c: ")
			s.do("GET "+key, "", "Range: bytes=-7").is(206, data[size-7:]).has(fmt.Sprintf("Content-Range: bytes %d-%d/%d", size-7, size-1, size))
		}
		s.do("GET "+key, "", fmt.Sprintf("Range: bytes=%d-", size)).fails(s3api.InvalidRange)
		want[fmt.Sprint("a b/ä+", size)] = data
	}
	if !maps.Equal(s.store(), want) {
		t.Error("the store has other files")
	}
	s.do("GET /bkt/none", "").fails(s3api.NoSuchKey)
	s.do("GET /bkt/a%20b", "").fails(s3api.NoSuchKey)
	for _, line := range []string{"GET /none/k", "PUT /none/k", "PUT /none/k/", "DELETE /none/k", "GET /none", "GET /none?prefix=a/", "POST /none/k?uploads", "DELETE /none"} {
		s.do(line, "").fails(s3api.NoSuchBucket)
	}
}

func TestConditionalReads(t *testing.T) {
	s := start(t, rolestest.Options{})
	etag := s.do("PUT /bkt/k", "0123").ok().etag()
	modified := s.do("HEAD /bkt/k", "").header.Get("Last-Modified")
	const long = "Mon, 01 Jan 2001 00:00:00 GMT"
	s.do("GET /bkt/k", "", `If-Match: "x", `+etag, "If-Unmodified-Since: "+long, "If-Modified-Since: "+long).is(200, "0123")
	s.do("GET /bkt/k", "", `If-Match: "x"`).fails(s3api.PreconditionFailed)
	s.do("GET /bkt/k", "", "If-Unmodified-Since: "+long).fails(s3api.PreconditionFailed)
	s.do("GET /bkt/k", "", "If-None-Match: "+etag).is(304, "").has("ETag: " + etag)
	s.do("GET /bkt/k", "", "If-Modified-Since: "+modified).is(304, "")
	s.do("GET /bkt/k", "", "Range: bytes=1-2", "If-Range: "+etag).is(206, "12")
	s.do("GET /bkt/k?response-content-type=a%2Fb", "", "Range: bytes=1-2", `If-Range: "x"`).is(200, "0123").has("Content-Type: a/b")
}

// Cached bytes of a trusted disk go out by sendfile, whether they came from the store, by one request, or in parts. A proxy on another host streams them.
func TestSendfile(t *testing.T) {
	s := start(t, rolestest.Options{TrustDisks: true})
	data := noise(2, minPart+blockSize)
	s.must(os.WriteFile(s.stored("found"), []byte(data), 0o644))
	writer := s.another(func(o *Options) { o.Writes = client.MustCache }) // so the parts stay parts
	writer.do("PUT /bkt/put", data).ok()
	writer.upload("parts").add(1, data[:minPart]).add(2, data[minPart:]).complete().ok()
	remote := s.another(func(o *Options) { o.Client.Node = "elsewhere" })
	for _, key := range []string{"found", "put", "parts"} {
		remote.do("GET /bkt/"+key, "").is(200, data)
		wait.Until(s.t, key+" goes by sendfile", func() bool {
			before := s.proxy.counts.direct.Load()
			s.do("GET /bkt/"+key, "", "Range: bytes=5-").is(206, data[5:])
			wait.Until(s.t, "the request is over", func() bool { return s.proxy.running.Load() == 0 })
			return s.proxy.counts.direct.Load()-before == int64(len(data)-5)
		})
	}
	if n := remote.proxy.counts.direct.Load(); n != 0 {
		t.Errorf("%d bytes of another host went by sendfile", n)
	}
}

func TestEveryFileHasAStableETag(t *testing.T) {
	s := start(t, rolestest.Options{})
	s.must(os.WriteFile(s.stored("found"), []byte("one"), 0o644))
	w, err := s.fs.CreateFile(t.Context(), "/bkt/written", client.CreateOptions{Type: client.AsyncThrough})
	s.must(err)
	io.WriteString(w, "two")
	s.do("GET /bkt/written", "").fails(s3api.NoSuchKey)
	s.must(w.Close())
	s.do("PUT /bkt/put", "three").ok()
	etags := func() (all string) {
		for _, key := range []string{"found", "put", "written"} {
			all += " " + s.do("HEAD /bkt/"+key, "").ok().etag()
		}
		return all[1:]
	}
	before := etags()
	s.store()
	s.must(s.fs.Chmod(t.Context(), "/bkt/written", 0o600))
	s.must(s.fs.Free(t.Context(), "/bkt", true))
	s.cluster.StopMaster(0)
	s.cluster.StartMaster(0)
	if listed := s.another().do("GET /bkt", "").text("ETag"); listed != before || etags() != before {
		t.Errorf("they were %s, and are %s, listed as %s", before, etags(), listed)
	}

	// Another program changes the store. The cache has none of the old bytes.
	s.store()
	old := s.do("HEAD /bkt/put", "").etag()
	s.must(os.WriteFile(s.stored("put"), []byte("another"), 0o644))
	wait.Until(s.t, "the change shows", func() bool { return s.do("GET /bkt/put", "").ok().body == "another" })
	if now := s.do("HEAD /bkt/put", "").etag(); now == old || !strings.HasSuffix(now, `-1"`) {
		t.Errorf("the ETag was %s, and is %s", old, now)
	}
}

// Of writers on several proxies with the same condition, one wins.
func TestConditionalWritesAreAtomic(t *testing.T) {
	s := start(t, rolestest.Options{})
	proxies, condition := []*stand{s, s.another()}, "If-None-Match: *"
	s.do("PUT /bkt/log/0", "x", "If-Match: *").fails(s3api.NoSuchKey)
	for round := range 4 {
		var racing sync.WaitGroup
		won := make(chan [2]string, 8)
		for i := range cap(won) {
			racing.Go(func() {
				data := noise(byte(8*round+i), 10+i%3*bufferSize)
				var a answer
				if p := proxies[i%2]; i == 7 {
					a = p.upload("log/0").add(1, data).complete(condition)
				} else {
					a = p.do("PUT /bkt/log/0", data, condition)
				}
				if a.status == 200 {
					won <- [2]string{data, a.etag() + a.text("ETag")}
				} else {
					a.fails(s3api.PreconditionFailed)
				}
			})
		}
		if racing.Wait(); len(won) != 1 {
			t.Fatalf("%d writers with %s have won", len(won), condition)
		}
		winner := <-won
		s.do("GET /bkt/log/0", "").is(200, winner[0])
		if condition = "If-Match: " + winner[1]; s.store()["log/0"] != winner[0] {
			t.Error("the store has another version")
		}
	}
	s.must(os.WriteFile(s.stored("log/1"), []byte("another program's"), 0o644))
	s.do("PUT /bkt/log/1", "x", "If-None-Match: *").fails(s3api.PreconditionFailed)
	s.do("DELETE /bkt/log/0", "", `If-Match: "x"`).fails(s3api.PreconditionFailed)
	s.do("DELETE /bkt/log/0", "", condition).is(204, "")
}

type sha256Hasher struct{ hash.Hash }

func (sha256Hasher) Close() {}

// chunked is a PUT with signed chunks, and a trailer if there is a sum. change gets its encoded body.
func (s *stand) chunked(target, data, crc32 string, change func([]byte)) *http.Request {
	r := s.unsigned("PUT "+target, data)
	if crc32 != "" {
		r.Trailer = http.Header{"X-Amz-Checksum-Crc32": {crc32}}
	}
	r = signer.StreamingSignV4(r, s.key.ID, s.key.Secret, "", "anywhere", int64(len(data)), time.Now().UTC(), sha256Hasher{sha256.New()})
	encoded, err := io.ReadAll(r.Body)
	s.must(err)
	change(encoded)
	r.Body, r.GetBody, r.Trailer = io.NopCloser(bytes.NewReader(encoded)), nil, nil
	return r
}

// raw sends a request but for its last bytes, and returns the connection.
func (s *stand) raw(r *http.Request, without int) *net.TCPConn {
	var text bytes.Buffer
	s.must(r.Write(&text))
	conn, err := net.Dial("tcp", s.address)
	s.must(err)
	s.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(3 * rolestest.Patience))
	_, err = conn.Write(text.Bytes()[:text.Len()-without])
	s.must(err)
	return conn.(*net.TCPConn)
}

func (s *stand) answerOn(conn net.Conn, r *http.Request) answer {
	s.t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(conn), r)
	return s.answerOf(r, response, err)
}

func TestBrokenUploadLeavesTheOldObject(t *testing.T) {
	s := start(t, rolestest.Options{})
	same := func([]byte) {}
	for _, size := range []int{100, blockSize + 2*bufferSize} {
		data := noise(3, size)
		crc := sumOf(s3api.CRC32, data)
		s.send(s.chunked("/bkt/k", data, "", same)).ok()
		s.send(s.chunked("/bkt/k", data, crc, same)).ok().has("X-Amz-Checksum-Crc32: " + crc)
		s.do("GET /bkt/k", "").is(200, data).has("Content-Encoding: ")
		s.do("PUT /bkt/k", "old").ok()

		for _, target := range []string{"/bkt/k", s.upload("k").target + "&partNumber=1"} {
			for _, a := range []s3api.Algorithm{s3api.CRC32, s3api.CRC32C, s3api.CRC64NVME, s3api.SHA1, s3api.SHA256} {
				s.do("PUT "+target, data, a.Header()+": "+sumOf(a, "other")).fails(s3api.BadDigest)
			}
			s.do("PUT "+target, data, "Content-MD5: "+sumOf(s3api.MD5, "other")).fails(s3api.BadDigest)
			s.do("PUT "+target, data, fmt.Sprintf("X-Amz-Content-Sha256: %x", sha256.Sum256(nil))).fails(s3api.XAmzContentSHA256Mismatch)
			s.do("PUT "+target, data, "X-Amz-Trailer: x-amz-checksum-crc32").fails(s3api.BadDigest)
			s.send(s.chunked(target, data, sumOf(s3api.CRC32, "other"), same)).fails(s3api.BadDigest)
			s.send(s.chunked(target, data, "", func(b []byte) { b[len(b)-100] ^= 1 })).fails(s3api.SignatureDoesNotMatch)
			s.send(s.chunked(target, data, crc, func(b []byte) { b[bytes.LastIndex(b, []byte(crc))] ^= 1 })).fails(s3api.SignatureDoesNotMatch)
			s.do("PUT "+target, fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", size, data), "X-Amz-Content-Sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER",
				fmt.Sprint("X-Amz-Decoded-Content-Length: ", size+1)).fails(s3api.IncompleteBody)
			short := s.signed("PUT "+target, data)
			conn := s.raw(short, 1)
			conn.CloseWrite()
			if a := s.answerOn(conn, short); a.status < 400 { // the end of the connection also cancels the request
				t.Errorf("a short body: %d", a.status)
			}
		}
		s.do("GET /bkt/k", "").is(200, "old")
		if got := s.store(); !maps.Equal(got, map[string]string{"k": "old"}) {
			t.Errorf("the store has %.40q", got)
		}
	}
	wait.Until(s.t, "the refused bytes leave the cache", func() bool { return s.cached() < blockSize })
}

func TestRefusals(t *testing.T) {
	s := start(t, rolestest.Options{Quota: 2 * blockSize})
	s.do("PUT /bkt/d/k", "old").ok()
	for line, code := range map[string]s3api.Code{
		"PUT /bkt/a//b": s3api.InvalidArgument, "PUT /bkt/../x/k": s3api.InvalidArgument, "GET /bkt/d/%2E%2E/d/k": s3api.InvalidArgument, "PUT /bkt/a%00": s3api.InvalidArgument,
		"PUT /bkt/a%5C..%5Cb": s3api.InvalidArgument, "PUT /bkt/dir/": s3api.InvalidArgument, "GET /../k": s3api.InvalidBucketName,
		"PUT /bkt/" + strings.Repeat("a", 256): s3api.KeyTooLong, "PUT /bkt/" + strings.Repeat("a/", 512) + "a": s3api.KeyTooLong,
		"PUT /bkt/d": s3api.KeyConflict, "PUT /bkt/d/k/below": s3api.KeyConflict, "PUT /No_Bucket": s3api.InvalidBucketName, "DELETE /bkt": s3api.BucketNotEmpty,
		"PUT /bkt/d/k?acl": s3api.NotImplemented, "PUT /bkt/d/k?tagging": s3api.MalformedXML, "DELETE /bkt/d/?tagging": s3api.NotImplemented,
		"PUT /bkt/d/k?partNumber=1": s3api.NotImplemented, "GET /bkt?versioning": s3api.NotImplemented, "DELETE /bkt?policy": s3api.NotImplemented,
		"POST /bkt": s3api.NotImplemented, "PATCH /bkt/d/k": s3api.NotImplemented, "DELETE /bkt/d/k?versionId=3": s3api.InvalidArgument,
		"GET /bkt?max-keys=-1": s3api.InvalidArgument, "GET /bkt?prefix=%FF": s3api.InvalidArgument, "GET /bkt?list-type=2&continuation-token=%21": s3api.InvalidArgument,
		"POST /bkt?delete": s3api.MalformedXML,
	} {
		s.do(line, "x").fails(code)
	}
	for header, code := range map[string]s3api.Code{
		"X-Amz-Server-Side-Encryption: AES256": s3api.NotImplemented, "X-Amz-Acl: public-read": s3api.NotImplemented, "X-Amz-Write-Offset-Bytes: 3": s3api.NotImplemented,
		"X-Amz-Checksum-Xxhash3: AAAA": s3api.NotImplemented, "X-Amz-Meta-A: " + strings.Repeat("a", maxMetadata): s3api.MetadataTooLarge,
		"X-Amz-Tagging: a=1&a=2": s3api.InvalidTag, "X-Amz-Tagging: =1": s3api.InvalidTag, "X-Amz-Tagging: %": s3api.InvalidArgument,
		"Content-MD5: short": s3api.InvalidDigest, `If-Match: "a", "b"`: s3api.InvalidArgument, "X-Amz-Content-Sha256: other": s3api.InvalidArgument,
	} {
		s.do("PUT /bkt/d/k", "x", header).fails(code)
	}

	// These are refused before their bodies come.
	for line, code := range map[string]s3api.Code{"PUT /bkt/d/k": s3api.EntityTooLarge, "POST /bkt?delete": s3api.MaxMessageLengthExceeded, "PUT /none/k": s3api.NoSuchBucket} {
		r, length := s.signed(line, "", "Expect: 100-continue"), maxXML+1
		if code == s3api.EntityTooLarge {
			length = maxPut + 1
		}
		s.answerOn(s.head(r, length), r).fails(code)
	}
	s.do("POST /bkt?delete", "<Delete>"+strings.Repeat("<Object/>", maxTags)+"</Delete>").fails(s3api.MalformedXML)
	s.do("POST /bkt?delete", "<Delete>"+strings.Repeat("<Object><Key>d/k</Key></Object>", maxDeleted+1)+"</Delete>").fails(s3api.MalformedXML)
	full := s.another(func(o *Options) { o.Writes = client.MustCache }).do("PUT /bkt/d/k", noise(4, 2*blockSize+bufferSize))
	if full.fails(s3api.InsufficientStorage); strings.Contains(full.body, "THROUGH") || !strings.Contains(full.body, "must fit") {
		t.Errorf("the advice is %s", full.body)
	}
	s.do("GET /bkt/d/k", "").is(200, "old")

	s.must(s.fs.Mount(t.Context(), "/frozen", t.TempDir(), client.MountOptions{ReadOnly: true}))
	s.do("PUT /frozen/k", "x").fails(s3api.AccessDenied)
	s.do("POST /frozen/k?uploads", "").fails(s3api.AccessDenied)
}

// head sends the headers of a request, as if it had a body of some length.
func (s *stand) head(r *http.Request, length int) net.Conn {
	conn, err := net.Dial("tcp", s.address)
	s.must(err)
	s.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(3 * rolestest.Patience))
	var text bytes.Buffer
	fmt.Fprintf(&text, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", r.Method, r.URL.RequestURI(), s.address, length)
	r.Header.Write(&text)
	_, err = io.WriteString(conn, text.String()+"\r\n")
	s.must(err)
	return conn
}

func TestSlowClients(t *testing.T) {
	patient := start(t, rolestest.Options{})
	patient.do("PUT /bkt/k", noise(5, 24<<20)).ok()
	s := patient.another(func(o *Options) { o.Timeout = time.Second })

	silent, err := net.Dial("tcp", s.address)
	s.must(err)
	defer silent.Close()
	silent.SetDeadline(time.Now().Add(3 * rolestest.Patience))
	s.raw(s.signed("GET /bkt/k", ""), 0) // and reads nothing
	put := s.signed("PUT /bkt/k", "")
	trickling := s.head(put, 1<<20)
	go func() {
		for err := error(nil); err == nil; time.Sleep(50 * time.Millisecond) {
			_, err = trickling.Write([]byte{0})
		}
	}()
	s.answerOn(trickling, put).fails(s3api.RequestTimeout)
	if _, err := io.ReadAll(silent); err != nil {
		t.Errorf("a client without headers: %v", err)
	}
	wait.Until(s.t, "the reader is dropped", func() bool { return s.proxy.running.Load() == 0 })
	if sent := s.proxy.counts.sent.Load(); sent >= 24<<20 {
		t.Errorf("%d bytes went to a client that reads none", sent)
	}

	one := patient.another(func(o *Options) { o.Requests = 1 })
	waiting := one.head(one.signed("PUT /bkt/k", ""), 1)
	wait.Until(one.t, "the first request runs", func() bool { return one.proxy.running.Load() == 1 })
	one.do("GET /", "").fails(s3api.SlowDown)
	waiting.Close()
}

func TestCopy(t *testing.T) {
	s := start(t, rolestest.Options{})
	data := noise(6, blockSize+1)
	etag := s.do("PUT /bkt/a%20%2B", data, "X-Amz-Meta-Of: me").ok().etag()
	const source = "X-Amz-Copy-Source: /bkt/a%20%2B"
	if got := s.do("PUT /bkt/b", "", source).ok().text("ETag"); got != etag {
		t.Errorf("the copy has the ETag %s, want %s", got, etag)
	}
	s.do("GET /bkt/b", "").is(200, data).has("X-Amz-Meta-Of: me")
	s.do("PUT /bkt/b", "", "X-Amz-Copy-Source: bkt/b", "X-Amz-Metadata-Directive: REPLACE", "X-Amz-Meta-By: you").ok()
	s.do("GET /bkt/b", "").is(200, data).has("X-Amz-Meta-Of: ", "X-Amz-Meta-By: you")
	s.do("PUT /bkt/b", "", "X-Amz-Copy-Source: bkt/b").fails(s3api.InvalidRequest)
	s.do("PUT /bkt/b", "", "X-Amz-Copy-Source: bkt/none").fails(s3api.NoSuchKey)
	s.do("PUT /bkt/b", "", "X-Amz-Copy-Source: none/b").fails(s3api.NoSuchBucket)
	s.do("PUT /bkt/b", "", source, "X-Amz-Copy-Source-If-None-Match: "+etag).fails(s3api.PreconditionFailed)
	s.do("PUT /bkt/b", "", source, "If-None-Match: *").fails(s3api.PreconditionFailed)
	s.upload("c").add(1, "", source, "X-Amz-Copy-Source-Range: bytes=2-9").complete().ok()

	// A copy that takes long is answered with 200 and spaces, and then with its result.
	slow := s.another(func(o *Options) { o.keepAlive = time.Nanosecond })
	if a := slow.do("PUT /bkt/d", "", source).ok(); a.text("ETag") != etag || !strings.Contains(a.body, "?>\n ") {
		t.Errorf("a slow copy: %q", a.body)
	}
	if a := slow.do("PUT /bkt/b/below", "", source); a.code() != s3api.KeyConflict {
		t.Errorf("a slow copy that fails: %q", a.body)
	}
	if !maps.Equal(s.store(), map[string]string{"a +": data, "b": data, "c": data[2:10], "d": data}) {
		t.Error("the store has other files")
	}
}

func TestDirectoriesGoWithTheirLastObject(t *testing.T) {
	s := start(t, rolestest.Options{})
	s.must(s.fs.Mkdir(t.Context(), "/bkt/private", client.MkdirOptions{Mode: 0o700}))
	s.must(s.fs.Mkdir(t.Context(), "/bkt/quota", client.MkdirOptions{}))
	s.must(s.fs.ChangeSettings(t.Context(), "/bkt/quota", client.SettingsChange{Quota: new(int64(10))}))
	s.do("PUT /bkt/quota/k", "more than ten bytes").fails(s3api.QuotaExceeded)
	batch := "<Object><Key>none</Key></Object><Object><Key>a//b</Key></Object>"
	for _, key := range []string{"made/", "unmade/", "a/b/c/1", "a/b/2", "made/x/k", "unmade/k", "private/k", "quota/k", "shared/k"} {
		s.do("PUT /bkt/"+key, "").ok()
		if key != "made/" {
			batch += "<Object><Key>" + key + "</Key></Object>"
		}
	}
	s.store()
	s.must(os.WriteFile(s.stored("shared/theirs"), []byte("x"), 0o644))
	s.do("DELETE /bkt/made", "").is(204, "")
	if a := s.do("POST /bkt?delete", "<Delete><Quiet>true</Quiet>"+batch+"</Delete>").ok(); a.text("Key") != "a//b" {
		t.Errorf("the answer is %s", a.body)
	}
	if got := s.store(); !maps.Equal(got, map[string]string{"made/": "", "private/": "", "quota/": "", "shared/": "", "shared/theirs": "x"}) {
		t.Errorf("the store has %q", got)
	}
	s.do("PUT /bkt/made/", "", "If-None-Match: *").fails(s3api.PreconditionFailed)
	s.do("HEAD /bkt/made/", "").is(200, "")

	s.do("PUT /new", "").ok()
	s.do("PUT /new", "").ok()
	s.as("ann").do("PUT /new", "").fails(s3api.BucketAlreadyExists)
	if a := s.do("GET /?max-buckets=1", ""); a.text("Name") != "bkt" || s.do("GET /?continuation-token="+a.text("ContinuationToken"), "").text("Name") != "new" {
		t.Errorf("the first bucket: %s", a.body)
	}
	s.do("GET /new?location", "").ok()
	s.do("DELETE /new", "").is(204, "")
	s.do("HEAD /new", "").is(404, "")
}

func TestWriteTypeThatWaitsForTheStore(t *testing.T) {
	s := start(t, rolestest.Options{}, func(o *Options) { o.Writes = client.CacheThrough })
	data := noise(7, minPart+1)
	s.do("PUT /bkt/d/small", "x").ok()
	s.upload("d/parts").add(1, data[:minPart]).add(2, data[minPart:]).complete().ok()
	for key, want := range map[string]string{"d/small": "x", "d/parts": data} {
		if got, err := os.ReadFile(s.stored(key)); string(got) != want {
			t.Errorf("the store has %d bytes of %s: %v", len(got), key, err)
		}
		s.do("DELETE /bkt/"+key, "").is(204, "")
	}
	if left, err := os.ReadDir(s.stored("")); len(left) > 0 || err != nil {
		t.Errorf("the store still has %v, %v", left, err)
	}
}
