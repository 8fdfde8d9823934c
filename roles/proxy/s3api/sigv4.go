package s3api

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	algorithm  = "AWS4-HMAC-SHA256"
	timeLayout = "20060102T150405Z"
	maxSkew    = 15 * time.Minute
	maxExpires = 7 * 24 * time.Hour
)

// What a request may say in the place of its body's hash.
const (
	unsignedPayload = "UNSIGNED-PAYLOAD"
	unsignedChunks  = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
	signedChunks    = "STREAMING-" + algorithm + "-PAYLOAD"
	signedTrailer   = signedChunks + "-TRAILER"
)

// Claim is what a request says of its signature.
type Claim struct {
	KeyID string

	scope     string // date/region/s3/aws4_request
	time      time.Time
	headers   []string
	signature string
	payload   string
	presigned bool
	expires   time.Duration
}

// ParseClaim finds the claim of a request, whose query is given.
func ParseClaim(r *http.Request, query url.Values) (Claim, error) {
	switch header := r.Header.Get("Authorization"); {
	case header != "" && query.Has("X-Amz-Algorithm"):
		return Claim{}, InvalidArgument.Errorf("The request is signed twice: by a header and in its URL.")
	case strings.HasPrefix(header, algorithm+" "):
		return parseHeader(header[len(algorithm):], r.Header)
	case query.Get("X-Amz-Algorithm") == algorithm:
		return parseQuery(query, r.Header)
	case header != "" || query.Has("X-Amz-Algorithm") || query.Has("AWSAccessKeyId"):
		return Claim{}, InvalidRequest.Errorf("The authorization mechanism is not supported. Please use %s; in boto3 that is signature_version=\"s3v4\".", algorithm)
	}
	return Claim{}, AccessDenied.Errorf("The request is not signed. An administrator makes a key with: goosefs accesskey issue USER")
}

func parseHeader(text string, h http.Header) (Claim, error) {
	fields := map[string]string{}
	for field := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		fields[name] = value
	}
	c := Claim{payload: h.Get("X-Amz-Content-Sha256")}
	if c.payload == "" {
		return c, InvalidRequest.Errorf("Missing required header for this request: x-amz-content-sha256")
	}
	date := cmp.Or(h.Get("X-Amz-Date"), h.Get("Date"))
	for _, layout := range []string{timeLayout, time.RFC1123, time.RFC1123Z} {
		if t, err := time.Parse(layout, date); err == nil {
			c.time = t.UTC()
			return c, c.fill(fields["Credential"], fields["SignedHeaders"], fields["Signature"], AuthorizationHeaderMalformed)
		}
	}
	return c, AccessDenied.Errorf("AWS authentication requires a valid Date or x-amz-date header.")
}

func parseQuery(q url.Values, h http.Header) (c Claim, err error) {
	const malformed = AuthorizationQueryParametersError
	c = Claim{presigned: true, payload: cmp.Or(q.Get("X-Amz-Content-Sha256"), h.Get("X-Amz-Content-Sha256"), unsignedPayload)}
	if c.time, err = time.Parse(timeLayout, q.Get("X-Amz-Date")); err != nil {
		return c, malformed.Errorf("X-Amz-Date must be a time such as %s.", timeLayout)
	}
	seconds, err := strconv.ParseInt(q.Get("X-Amz-Expires"), 10, 32)
	if err != nil {
		return c, malformed.Errorf("X-Amz-Expires must be a number of seconds.")
	}
	c.expires = time.Duration(seconds) * time.Second
	return c, c.fill(q.Get("X-Amz-Credential"), q.Get("X-Amz-SignedHeaders"), q.Get("X-Amz-Signature"), malformed)
}

// fill takes the three fields that each signature has. Any region will do.
func (c *Claim) fill(credential, headers, signature string, malformed Code) error {
	c.KeyID, c.scope, _ = strings.Cut(credential, "/")
	c.headers, c.signature = strings.Split(headers, ";"), signature
	switch scope := strings.Split(c.scope, "/"); {
	case len(scope) != 4 || scope[2] != "s3" || scope[3] != "aws4_request":
		return malformed.Errorf("The credential must be KEY/DATE/REGION/s3/aws4_request.")
	case scope[0] != c.time.Format("20060102"):
		return malformed.Errorf("The date of the credential is not that of the request.")
	case !slices.Contains(c.headers, "host") || signature == "":
		return malformed.Errorf("The request needs a signature, and host among the signed headers.")
	}
	return nil
}

// Signature is that of a request, verified.
type Signature struct {
	claim Claim
	key   []byte
}

// Verify checks the time and the signature of a request. Its body is checked when it is read: see [Signature.Body].
func (c Claim) Verify(r *http.Request, query url.Values, secret *Secret, now time.Time) (Signature, error) {
	if err := c.checkTime(now); err != nil {
		return Signature{}, err
	}
	for name := range r.Header {
		if name = strings.ToLower(name); strings.HasPrefix(name, "x-amz-") && name != "x-amz-content-sha256" && !slices.Contains(c.headers, name) {
			return Signature{}, AccessDenied.Errorf("The header %s is not signed.", name)
		}
	}
	s := Signature{c, secret.signingKey(c.scope)}
	// Some clients sign the path as they send it, with other characters escaped than the rule says.
	sent, _, _ := strings.Cut(r.RequestURI, "?")
	for _, path := range slices.Compact([]string{EscapePath(r.URL.Path), sent}) {
		if s.signs(c.signature, algorithm, hashOf(c.canonical(r, path, query))) {
			return s, nil
		}
	}
	return Signature{}, SignatureDoesNotMatch.Errorf("The signature does not match the request. Check the secret of the key %s.", c.KeyID)
}

func (c Claim) checkTime(now time.Time) error {
	switch age := now.Sub(c.time); {
	case c.presigned && c.expires > maxExpires:
		return AccessDenied.Errorf("X-Amz-Expires must be at most a week, %.0f seconds.", maxExpires.Seconds())
	case c.presigned && age > c.expires:
		return AccessDenied.Errorf("Request has expired")
	case age < -maxSkew || !c.presigned && age > maxSkew:
		return RequestTimeTooSkewed.Errorf("The request is of %s, and the proxy's clock says %s.", c.time.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

// canonical is the text of a request that is signed.
func (c Claim) canonical(r *http.Request, path string, query url.Values) string {
	var pairs [][2]string
	for name, values := range query {
		for _, value := range values {
			if !c.presigned || name != "X-Amz-Signature" {
				pairs = append(pairs, [2]string{escape(name, ""), escape(value, "")})
			}
		}
	}
	slices.SortFunc(pairs, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	parameters := make([]string, len(pairs))
	for i, p := range pairs {
		parameters[i] = p[0] + "=" + p[1]
	}
	lines := []string{r.Method, path, strings.Join(parameters, "&")}
	for _, name := range c.headers {
		lines = append(lines, name+":"+headerValue(r, name))
	}
	return strings.Join(append(lines, "", strings.Join(c.headers, ";"), c.payload), "\n")
}

// headerValue is a header as it is signed. Package http keeps two of them apart.
func headerValue(r *http.Request, name string) string {
	values := r.Header.Values(name)
	switch name {
	case "host":
		return r.Host
	case "transfer-encoding":
		values = r.TransferEncoding
	}
	return strings.Join(strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ' ' || r == '\t' }), " ")
}

// signs says whether a signature is that of some lines.
func (s Signature) signs(signature, kind string, lines ...string) bool {
	text := strings.Join(append([]string{kind, s.claim.time.Format(timeLayout), s.claim.scope}, lines...), "\n")
	return hmac.Equal([]byte(signature), hex.AppendEncode(nil, mac(s.key, text)))
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// EscapePath escapes all but letters, digits, slashes and "-._~".
func EscapePath(path string) string { return escape(path, "/") }

func escape(text, kept string) string {
	const digits = "0123456789ABCDEF"
	escaped := make([]byte, 0, len(text))
	for _, c := range []byte(text) {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~", c) >= 0 || strings.IndexByte(kept, c) >= 0 {
			escaped = append(escaped, c)
		} else {
			escaped = append(escaped, '%', digits[c>>4], digits[c&15])
		}
	}
	return string(escaped)
}

// Secret is that of an access key. It keeps the signing key of the latest scope, which changes once a day and takes four HMACs to derive.
// It is safe for concurrent use.
type Secret struct {
	text   string
	latest atomic.Pointer[signingKey]
}

type signingKey struct {
	scope string
	key   []byte
}

// NewSecret returns the secret with a text.
func NewSecret(text string) *Secret { return &Secret{text: text} }

// signingKey returns the key for a scope. The caller must not change it.
func (s *Secret) signingKey(scope string) []byte {
	if latest := s.latest.Load(); latest != nil && latest.scope == scope {
		return latest.key
	}
	key := []byte("AWS4" + s.text)
	for part := range strings.SplitSeq(scope, "/") {
		key = mac(key, part)
	}
	s.latest.Store(&signingKey{scope, key})
	return key
}

// Chunked says whether the body comes in chunks. Then X-Amz-Decoded-Content-Length has its length.
func (s Signature) Chunked() bool {
	p := s.claim.payload
	return p == unsignedChunks || p == signedChunks || p == signedTrailer
}

// Body reads the bytes that a body stands for. They are the signer's only once it has returned io.EOF. By then the headers that follow the
// last chunk are in trailer.
func (s Signature) Body(body io.Reader, trailer http.Header) (io.Reader, error) {
	switch p := s.claim.payload; {
	case p == unsignedPayload:
		return body, nil
	case p == unsignedChunks:
		return &chunks{from: bufio.NewReaderSize(body, maxLine), trailer: trailer}, nil
	case s.Chunked():
		return &chunks{from: bufio.NewReaderSize(body, maxLine), trailer: trailer, signed: s, hash: sha256.New(), previous: s.claim.signature}, nil
	}
	want, err := hex.DecodeString(s.claim.payload)
	if err != nil || len(want) != sha256.Size {
		return nil, InvalidArgument.Errorf("x-amz-content-sha256 must be a SHA-256, %s, %s, %s or %s.", unsignedPayload, unsignedChunks, signedChunks, signedTrailer)
	}
	return &hashed{body, sha256.New(), want}, nil
}

// hashed is a body whose hash was signed.
type hashed struct {
	from io.Reader
	hash hash.Hash
	want []byte
}

func (h *hashed) Read(p []byte) (int, error) {
	n, err := h.from.Read(p)
	if h.hash.Write(p[:n]); err == io.EOF && !bytes.Equal(h.hash.Sum(nil), h.want) {
		err = XAmzContentSHA256Mismatch.Errorf("The body does not have the hash that x-amz-content-sha256 names.")
	}
	return n, err
}

const (
	maxLine     = 4096
	maxTrailers = 16 // lines
)

// chunks decodes aws-chunked. It keeps no chunk in memory, so one may have any size.
//
//	LENGTH[;chunk-signature=SIGNATURE] CRLF BYTES CRLF … 0[;chunk-signature=SIGNATURE] CRLF [NAME:VALUE CRLF]… CRLF
type chunks struct {
	from    *bufio.Reader
	trailer http.Header
	left    int64 // of the chunk
	begun   bool
	err     error

	signed             Signature
	hash               hash.Hash // of the chunk; nil: chunks are not signed
	previous, promised string    // signatures: of the chunk before, and of this one
}

func (c *chunks) Read(p []byte) (n int, err error) {
	if c.err == nil && c.left == 0 {
		c.err = c.next()
	}
	if c.err != nil {
		return 0, c.err
	}
	n, err = c.from.Read(p[:min(int64(len(p)), c.left)])
	if c.left -= int64(n); c.hash != nil {
		c.hash.Write(p[:n])
	}
	c.err = early(err)
	return n, c.err
}

// early is the error of a body that ends where more must follow.
func early(err error) error {
	if err == io.EOF {
		return IncompleteBody.Errorf("The body ends before its last chunk.")
	}
	return err
}

func malformedChunk(what string) error {
	return InvalidRequest.Errorf("The body is not aws-chunked: %s.", what)
}

// line reads a line. At the end of the body it is what is left.
func (c *chunks) line() (string, error) {
	line, err := c.from.ReadSlice('\n')
	if err == bufio.ErrBufferFull {
		return "", malformedChunk("a line is too long")
	}
	return strings.TrimRight(string(line), "\r\n"), err
}

// next ends a chunk and begins the next one. After the last one it returns io.EOF.
func (c *chunks) next() error {
	if c.begun {
		if line, err := c.line(); err != nil {
			return early(err)
		} else if line != "" {
			return malformedChunk("a chunk is longer than it says")
		}
		if err := c.verify(); err != nil {
			return err
		}
	}
	line, err := c.line()
	if err != nil {
		return early(err)
	}
	digits, extension, _ := strings.Cut(line, ";")
	length, err := strconv.ParseUint(digits, 16, 63)
	if err != nil {
		return malformedChunk("a chunk does not begin with its length")
	}
	c.begun, c.left, c.promised = true, int64(length), strings.TrimPrefix(extension, "chunk-signature=")
	if length > 0 {
		return nil
	}
	if err := c.verify(); err != nil {
		return err
	}
	return c.readTrailer()
}

// verify checks the signature of the chunk that has been read.
func (c *chunks) verify() error {
	if c.hash == nil {
		return nil
	}
	if !c.signed.signs(c.promised, algorithm+"-PAYLOAD", c.previous, hashOf(""), hex.EncodeToString(c.hash.Sum(nil))) {
		return SignatureDoesNotMatch.Errorf("The signature of a chunk does not match its bytes.")
	}
	c.previous = c.promised
	c.hash.Reset()
	return nil
}

// readTrailer reads to the end of the body. Clients differ in their empty lines.
func (c *chunks) readTrailer() error {
	var canonical, signature string
	for range maxTrailers {
		line, err := c.line()
		if err != nil && err != io.EOF {
			return err
		}
		name, value, found := strings.Cut(line, ":")
		switch name, value = strings.ToLower(name), strings.TrimSpace(value); {
		case line == "":
		case !found:
			return malformedChunk("what follows the last chunk is no header")
		case name == "x-amz-trailer-signature":
			signature = value
		default:
			canonical += name + ":" + value + "\n"
			c.trailer.Add(name, value)
		}
		if err == nil {
			continue
		}
		if c.hash != nil && canonical != "" && !c.signed.signs(signature, algorithm+"-TRAILER", c.previous, hashOf(canonical)) {
			return SignatureDoesNotMatch.Errorf("The signature of the trailer does not match it.")
		}
		return io.EOF
	}
	return malformedChunk("the trailer is too long")
}
