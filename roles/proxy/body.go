package proxy

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"hash"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

const (
	maxPut = 5 << 30 // bytes of one request or copy
	maxXML = 4 << 20 // room for 10,000 parts with their checksums
)

// body is the bytes of an object or a part. It returns io.EOF only if they are as many as promised, and have the promised checksums.
type body struct {
	from     io.Reader
	length   int64 // -1: not known
	most     int64
	tooLarge s3api.Code
	read     int64

	hashes   map[s3api.Algorithm]hash.Hash
	kept     s3api.Algorithm // stored with the bytes; may be empty
	promises []promise
}

// promise is a checksum that the bytes must have.
type promise struct {
	algorithm s3api.Algorithm
	name      string
	in        http.Header // has it by the end of the body
}

func newBody(from io.Reader, length int64) (*body, error) {
	b := &body{from: from, length: length, most: maxPut, tooLarge: s3api.EntityTooLarge, hashes: map[s3api.Algorithm]hash.Hash{}}
	b.compute(s3api.MD5)
	return b, b.checkLength(length)
}

func (b *body) checkLength(n int64) error {
	if n > b.most {
		return b.tooLarge.Errorf("The request has more than %d bytes.", b.most)
	}
	return nil
}

func (b *body) compute(a s3api.Algorithm) {
	if a != "" && b.hashes[a] == nil {
		b.hashes[a] = a.New()
	}
}

// keep chooses the checksum that is stored, unless it is empty.
func (b *body) keep(a s3api.Algorithm) {
	b.kept = cmp.Or(a, b.kept)
	b.compute(a)
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	for _, h := range b.hashes {
		h.Write(p[:n])
	}
	switch b.read += int64(n); {
	case b.length >= 0 && (b.read > b.length || err == io.EOF && b.read < b.length):
		return n, s3api.IncompleteBody.Errorf("The body does not have the %d bytes that the request names.", b.length)
	case b.read > b.most:
		return n, b.checkLength(b.read)
	case err != io.EOF:
		return n, err
	}
	for _, p := range b.promises {
		if want, err := base64.StdEncoding.DecodeString(p.in.Get(p.name)); err != nil || !bytes.Equal(want, b.hashes[p.algorithm].Sum(nil)) {
			return n, s3api.BadDigest.Errorf("The %s of the request is not that of its bytes.", p.name)
		}
	}
	return n, io.EOF
}

// describe adds what is known of all bytes to a description.
func (b *body) describe(d *clusterpb.ObjectDescription) *clusterpb.ObjectDescription {
	if d.Etag = hex.EncodeToString(b.hashes[s3api.MD5].Sum(nil)); b.kept != "" {
		d.ChecksumAlgorithm, d.Checksum = string(b.kept), b.hashes[b.kept].Sum(nil)
	}
	return d
}

// decodedBody is the request's, with its signature and its Content-MD5 checked. trailer gets the headers that follow it.
func (q *request) decodedBody(trailer http.Header) (*body, error) {
	h, length := q.r.Header, q.r.ContentLength
	if q.signature.Chunked() {
		n, err := strconv.ParseUint(h.Get("X-Amz-Decoded-Content-Length"), 10, 63)
		if err != nil {
			return nil, s3api.MissingContentLength.Errorf("A body in chunks needs x-amz-decoded-content-length.")
		}
		length = int64(n)
	}
	decoded, err := q.signature.Body(&timedBody{from: q.r.Body, conn: q.conn, ended: q.r.ContentLength == 0}, trailer)
	if err != nil {
		return nil, err
	}
	b, err := newBody(decoded, length)
	if values := h.Values("Content-Md5"); len(values) > 0 {
		if sum, err := base64.StdEncoding.DecodeString(values[0]); err != nil || len(sum) != b.hashes[s3api.MD5].Size() {
			return nil, s3api.InvalidDigest.Errorf("Content-MD5 must be 16 bytes in base64.")
		}
		b.promises = append(b.promises, promise{s3api.MD5, "Content-MD5", h})
	}
	return b, err
}

// body is decodedBody with the checksums that the headers and the trailer promise.
func (q *request) body() (*body, error) {
	if q.r.ContentLength == 0 && q.r.Header.Get("Content-Length") == "" && q.key != "" {
		return nil, s3api.MissingContentLength.Errorf("The request needs a Content-Length.")
	}
	trailer := http.Header{}
	b, err := q.decodedBody(trailer)
	if err != nil {
		return nil, err
	}
	promised := map[string]http.Header{}
	for name := range strings.SplitSeq(q.r.Header.Get("X-Amz-Trailer"), ",") {
		promised[strings.TrimSpace(name)] = trailer
	}
	for name := range q.r.Header {
		promised[name] = q.r.Header
	}
	for name, in := range promised {
		a, err := algorithmOfHeader(name)
		if err != nil {
			return nil, err
		}
		if a != "" {
			b.keep(a)
			b.promises = append(b.promises, promise{a, a.Header(), in})
		}
	}
	return b, nil
}

// algorithmOfHeader is that of the checksum in a header; empty if the header has none.
func algorithmOfHeader(name string) (s3api.Algorithm, error) {
	name, is := strings.CutPrefix(strings.ToLower(name), s3api.ChecksumHeaderPrefix)
	if !is || name == "algorithm" || name == "type" || name == "mode" {
		return "", nil
	}
	return parseAlgorithm(name)
}

// parseAlgorithm takes an empty name for none.
func parseAlgorithm(name string) (s3api.Algorithm, error) {
	a, known := s3api.ParseAlgorithm(name)
	if !known && name != "" {
		return "", s3api.NotImplemented.Errorf("The checksum %.32s is not implemented.", a)
	}
	return a, nil
}

// readXML reads a body to its end, and decodes it.
func readXML(b *body, to any) error {
	b.most, b.tooLarge = maxXML, s3api.MaxMessageLengthExceeded
	if err := b.checkLength(b.length); err != nil {
		return err
	}
	text, err := io.ReadAll(b)
	if err != nil {
		return err
	}
	if err := checkShape(text); err != nil {
		return err
	}
	if err := xml.Unmarshal(text, to); err != nil {
		return s3api.MalformedXML.Errorf("The XML cannot be read: %.200v.", err)
	}
	return nil
}

// maxTags is enough for 10,000 parts with five elements each.
const maxTags = 120_000

// checkShape refuses XML of so many elements that it would take far more memory than its text.
func checkShape(text []byte) error {
	if bytes.Count(text, []byte("<"))+bytes.Count(text, []byte(`="`))+bytes.Count(text, []byte("='")) > maxTags {
		return s3api.MalformedXML.Errorf("The XML has more than %d tags and attributes.", maxTags)
	}
	return nil
}

// timedBody is a body whose client must keep sending. Only the time counts that the proxy waits for it.
type timedBody struct {
	from   io.Reader
	conn   *conn
	waited time.Duration // for the last few bytes
	got    int
	ended  bool // package http then watches the connection, and a deadline would cancel the request
}

func (t *timedBody) Read(p []byte) (int, error) {
	if t.ended {
		return 0, io.EOF
	}
	began := time.Now()
	t.conn.SetReadDeadline(began.Add(t.conn.timeout - t.waited))
	n, err := t.from.Read(p)
	if t.waited, t.got = t.waited+time.Since(began), t.got+n; t.got >= leastProgress {
		t.waited, t.got = 0, 0
	}
	switch t.ended = err == io.EOF; {
	case err == nil || t.ended:
		return n, err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, s3api.RequestTimeout.Errorf("The client sent less than %d bytes in %v (goosefs.proxy.client.timeout).", leastProgress, t.conn.timeout)
	}
	return n, s3api.IncompleteBody.Errorf("The body broke off: %v.", err)
}
