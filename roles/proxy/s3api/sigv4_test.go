package s3api

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// The requests are the examples of Amazon's reference.
const (
	secret     = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"
	credential = "AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request"

	signedGet = "GET /test.txt HTTP/1.1\r\nHost: examplebucket.s3.amazonaws.com\r\nRange: bytes=0-9\r\nx-amz-date: 20130524T000000Z\r\n" +
		"x-amz-content-sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\r\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=" + credential + ",SignedHeaders=host;range;x-amz-content-sha256;x-amz-date," +
		"Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41\r\n\r\n"
	presignedGet = "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=" + credential + "&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400" +
		"&X-Amz-SignedHeaders=host&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404 HTTP/1.1\r\n" +
		"Host: examplebucket.s3.amazonaws.com\r\n\r\n"
)

func chunkedPut() string {
	return "PUT /examplebucket/chunkObject.txt HTTP/1.1\r\nHost: s3.amazonaws.com\r\nx-amz-date: 20130524T000000Z\r\nx-amz-storage-class: REDUCED_REDUNDANCY\r\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=" + credential + ",SignedHeaders=content-encoding;content-length;host;x-amz-content-sha256;x-amz-date;" +
		"x-amz-decoded-content-length;x-amz-storage-class,Signature=4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9\r\n" +
		"x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD\r\nContent-Encoding: aws-chunked\r\nx-amz-decoded-content-length: 66560\r\nContent-Length: 66824\r\n\r\n" +
		"10000;chunk-signature=ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648\r\n" + strings.Repeat("a", 65536) + "\r\n" +
		"400;chunk-signature=0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497\r\n" + strings.Repeat("a", 1024) + "\r\n" +
		"0;chunk-signature=b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9\r\n\r\n"
}

var errNoRequest = errors.New("no request")

// receive verifies a request some time after it was signed, and reads its body.
func receive(text string, later time.Duration) (*http.Request, []byte, error) {
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(text)))
	if err != nil {
		return nil, nil, errNoRequest
	}
	claim, err := ParseClaim(r, r.URL.Query())
	if err != nil {
		return r, nil, err
	}
	signature, err := claim.Verify(r, r.URL.Query(), NewSecret(secret), time.Date(2013, 5, 24, 0, 0, 0, 0, time.UTC).Add(later))
	if err != nil {
		return r, nil, err
	}
	body, err := signature.Body(r.Body, http.Header{})
	if err != nil {
		return r, nil, err
	}
	data, err := io.ReadAll(body)
	return r, data, err
}

func codeOf(err error) Code {
	if e, is := errors.AsType[*Error](err); is {
		return e.Code
	} else if err != nil {
		return Code(err.Error())
	}
	return ""
}

func TestSigningKeyFollowsTheScope(t *testing.T) {
	kept := NewSecret(secret)
	for _, scope := range []string{"20130524/a", "20130524/a", "20130525/a", "20130525/b", "20130524/a"} {
		if got, want := kept.signingKey(scope), NewSecret(secret).signingKey(scope); string(got) != string(want) {
			t.Errorf("%s: the key is %x, want %x", scope, got, want)
		}
	}
}

func TestVerify(t *testing.T) {
	for i, c := range []struct {
		request, old, new string
		later             time.Duration
		want              Code
	}{
		{request: signedGet},
		{request: presignedGet, later: 23 * time.Hour},
		{request: chunkedPut()},
		{signedGet, "", "", 16 * time.Minute, RequestTimeTooSkewed},
		{signedGet, "", "", -16 * time.Minute, RequestTimeTooSkewed},
		{signedGet, "0-9", "0-8", 0, SignatureDoesNotMatch},
		{signedGet, "test.txt", "test.txt?acl", 0, SignatureDoesNotMatch},
		{signedGet, "GET", "DELETE", 0, SignatureDoesNotMatch},
		{signedGet, "Range:", "x-amz-copy-source: b/k\r\nRange:", 0, AccessDenied},
		{signedGet, "\r\n\r\n", "\r\nContent-Length: 1\r\n\r\nx", 0, XAmzContentSHA256Mismatch},
		{signedGet, "=host;", "=", 0, AuthorizationHeaderMalformed},
		{signedGet, "/s3/", "/iam/", 0, AuthorizationHeaderMalformed},
		{signedGet, "/20130524/", "/20130523/", 0, AuthorizationHeaderMalformed},
		{signedGet, "x-amz-date:", "other:", 0, AccessDenied},
		{signedGet, "x-amz-content-sha256:", "other:", 0, InvalidRequest},
		{signedGet, "AWS4-HMAC-SHA256", "AWS", 0, InvalidRequest},
		{signedGet, "Authorization", "Other", 0, AccessDenied},
		{presignedGet, "", "", 25 * time.Hour, AccessDenied},
		{presignedGet, "86400", "86401", 0, SignatureDoesNotMatch},
		{presignedGet, "86400", "604801", 0, AccessDenied},
		{presignedGet, "86400", "soon", 0, AuthorizationQueryParametersError},
		{presignedGet, "Host:", "Authorization: x\r\nHost:", 0, InvalidArgument},
		{chunkedPut(), "aaaa\r\n400", "aaab\r\n400", 0, SignatureDoesNotMatch},
		{chunkedPut(), "=b6c6", "=b6c7", 0, SignatureDoesNotMatch},
		{chunkedPut(), "\n400;", "\n3ff;", 0, InvalidRequest},
		{chunkedPut(), "\n400;", "\nfff;", 0, IncompleteBody},
		{chunkedPut(), "\n400;", "\n-40;", 0, InvalidRequest},
	} {
		if _, _, err := receive(strings.Replace(c.request, c.old, c.new, 1), c.later); codeOf(err) != c.want {
			t.Errorf("case %d, with %q for %q: %v, want %q", i, c.new, c.old, err, c.want)
		}
	}
}

// Whatever is changed of a request: if it is taken, it means what was signed.
func FuzzRequest(f *testing.F) {
	for _, text := range []string{signedGet, presignedGet, chunkedPut()} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, body, err := receive(text, 0)
		if err != nil {
			return
		}
		get := r.Method == "GET" && r.URL.Path == "/test.txt" && (len(body) == 0 || r.URL.RawQuery != "")
		if put := r.Method == "PUT" && r.URL.Path == "/examplebucket/chunkObject.txt" && string(body) == strings.Repeat("a", 66560); !get && !put {
			t.Errorf("took %s %s with %d bytes", r.Method, r.URL, len(body))
		}
	})
}

func decodeUnsigned(from io.Reader) (string, http.Header, error) {
	trailer := http.Header{}
	body, _ := Signature{claim: Claim{payload: unsignedChunks}}.Body(from, trailer)
	data, err := io.ReadAll(body)
	return string(data), trailer, err
}

// Any text is decoded or refused, however it arrives. As data in chunks it comes back as it was, and no beginning of those passes for all.
func FuzzChunks(f *testing.F) {
	for _, text := range []string{"", "3\r\nabc\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n", "7fffffffffffffff\r\nx", "0\r\n" + strings.Repeat("a:b\r\n", 99), "0\r\nx", strings.Repeat("1", 5000)} {
		f.Add(text, uint8(2))
	}
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		whole, _, err := decodeUnsigned(strings.NewReader(text))
		slow, _, slowErr := decodeUnsigned(iotest.OneByteReader(strings.NewReader(text)))
		if _, told := errors.AsType[*Error](err); whole != slow || codeOf(err) != codeOf(slowErr) || err != nil && !told {
			t.Errorf("%q, %v at once, and %q, %v byte by byte", whole, err, slow, slowErr)
		}
		var encoded strings.Builder
		for rest := text; rest != ""; {
			n := min(len(rest), 1+int(size))
			fmt.Fprintf(&encoded, "%x\r\n%s\r\n", n, rest[:n])
			rest = rest[n:]
		}
		if got, trailer, err := decodeUnsigned(strings.NewReader(encoded.String() + "0\r\nA: b\r\n\r\n")); got != text || trailer.Get("a") != "b" || err != nil {
			t.Errorf("came back as %q, %v, %v", got, trailer, err)
		}
		if _, _, err := decodeUnsigned(strings.NewReader(encoded.String()[:encoded.Len()*int(size)/255])); codeOf(err) != IncompleteBody {
			t.Errorf("without its end: %v", err)
		}
	})
}
