package s3api

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FORMERLY Package sigv4 verifies requests that are signed with AWS Signature Version 4, in a header or in a presigned URL, and decodes bodies that
// come in chunks. Its errors are those of package s3err.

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
