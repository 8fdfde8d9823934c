package costest

import (
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

func mac(new func() hash.Hash, key []byte, text string) []byte {
	h := hmac.New(new, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// signed checks a request's signature: Amazon's of version 4, or COS's own.
func (s *Server) signed(r *http.Request, payload string) bool {
	authorization := r.Header.Get("Authorization")
	if rest, ok := strings.CutPrefix(authorization, "AWS4-HMAC-SHA256 "); ok {
		return s.signedV4(r, rest, payload)
	}
	return s.signedCOS(r, authorization)
}

// fields splits name=value pairs.
func fields(text, separator string) map[string]string {
	all := map[string]string{}
	for pair := range strings.SplitSeq(text, separator) {
		name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
		all[name] = value
	}
	return all
}

func (s *Server) signedV4(r *http.Request, authorization, payload string) bool {
	f := fields(authorization, ",")
	scope := strings.Split(f["Credential"], "/") // key, day, region, service, aws4_request
	if len(scope) != 5 || scope[0] != s.ID {
		return false
	}
	var headers strings.Builder
	for name := range strings.SplitSeq(f["SignedHeaders"], ";") {
		value := strings.Join(r.Header.Values(name), ",")
		if name == "host" {
			value = r.Host
		}
		headers.WriteString(name + ":" + strings.Join(strings.Fields(value), " ") + "\n")
	}
	for name := range r.Header { // all that begins so must be signed
		if low := strings.ToLower(name); strings.HasPrefix(low, "x-amz-") && !slices.Contains(strings.Split(f["SignedHeaders"], ";"), low) {
			return false
		}
	}
	query := strings.ReplaceAll(r.URL.Query().Encode(), "+", "%20")
	request := strings.Join([]string{r.Method, s3utils.EncodePath(r.URL.Path), query, headers.String(), f["SignedHeaders"], payload}, "\n")
	sum := sha256.Sum256([]byte(request))
	text := "AWS4-HMAC-SHA256\n" + r.Header.Get("X-Amz-Date") + "\n" + strings.Join(scope[1:], "/") + "\n" + hex.EncodeToString(sum[:])
	key := []byte("AWS4" + s.secret())
	for _, part := range scope[1:] {
		key = mac(sha256.New, key, part)
	}
	return hex.EncodeToString(mac(sha256.New, key, text)) == f["Signature"]
}

// signedCOS checks a signature of the native interface: HMAC-SHA1 of the method, the path, and the listed parameters and headers.
func (s *Server) signedCOS(r *http.Request, authorization string) bool {
	f := fields(authorization, "&")
	if f["q-sign-algorithm"] != "sha1" || f["q-ak"] != s.ID {
		return false
	}
	pairs := func(list string, value func(string) string) string {
		var all []string
		for name := range strings.SplitSeq(list, ";") {
			if name != "" {
				plain, _ := url.QueryUnescape(name)
				all = append(all, name+"="+strings.ReplaceAll(url.QueryEscape(value(plain)), "+", "%20"))
			}
		}
		return strings.Join(all, "&")
	}
	query := map[string]string{}
	for name, values := range r.URL.Query() {
		query[strings.ToLower(name)] = values[0]
	}
	request := strings.Join([]string{
		strings.ToLower(r.Method), r.URL.Path,
		pairs(f["q-url-param-list"], func(name string) string { return query[name] }),
		pairs(f["q-header-list"], func(name string) string {
			if name == "host" {
				return r.Host
			}
			return r.Header.Get(name)
		}), "",
	}, "\n")
	sum := sha1.Sum([]byte(request))
	key := hex.EncodeToString(mac(sha1.New, []byte(s.secret()), f["q-key-time"]))
	text := "sha1\n" + f["q-sign-time"] + "\n" + hex.EncodeToString(sum[:]) + "\n"
	return hex.EncodeToString(mac(sha1.New, []byte(key), text)) == f["q-signature"]
}
