package proxy

import (
	"crypto/x509"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"goosefs/roles/proxy/internal/s3err"
)

// A client that puts the bucket into the host name sends only the key as the path. Its first name must not be taken for the bucket.

const usePathStyle = "Set the client to use path style: http://HOST:PORT/BUCKET/KEY."

// ownNames are the host names that a proxy knows as its own, in lower case.
func ownNames(o Options) []string {
	host, _ := os.Hostname() // empty if there is none
	names := append([]string{"localhost", host}, o.names...)
	if leaf := o.leaf(); leaf != nil {
		names = append(names, leaf.DNSNames...)
	}
	return strings.Fields(strings.ToLower(strings.Join(names, " ")))
}

func (o Options) leaf() *x509.Certificate {
	if o.Certificate == nil {
		return nil
	}
	if c := o.Certificate(); c != nil {
		return c.Leaf
	}
	return nil
}

// checkHost refuses a Host header that is a bucket before a name of the proxy, unless the whole is a name of the proxy too.
func (o Options) checkHost(header string) error {
	host := strings.ToLower(strings.TrimSuffix((&url.URL{Host: header}).Hostname(), "."))
	if slices.Contains(o.names, host) || !slices.ContainsFunc(o.names, func(own string) bool { return strings.HasSuffix(host, "."+own) }) {
		return nil
	}
	if leaf := o.leaf(); leaf != nil && leaf.VerifyHostname(host) == nil {
		return nil
	}
	return s3err.InvalidRequest.Errorf("The host name %.200s begins with a bucket. %s", host, usePathStyle)
}

// checkForBucket refuses a request to create or delete a bucket that was meant for an object: some SDKs name the operation in x-id, and
// the body of an object is no configuration.
func (q *request) checkForBucket() error {
	if strings.HasSuffix(q.query.Get("x-id"), "Object") || q.r.Header.Get("X-Amz-Copy-Source") != "" {
		return s3err.InvalidRequest.Errorf("The request is for an object, but its path names only a bucket. %s", usePathStyle)
	}
	if q.r.Method != http.MethodPut || q.r.ContentLength == 0 {
		return nil
	}
	b, err := q.body()
	if err != nil {
		return err
	}
	err = readXML(b, &struct {
		XMLName struct{} `xml:"CreateBucketConfiguration"`
	}{})
	switch {
	case err == nil || errorOf(err).Code != s3err.MalformedXML && errorOf(err).Code != s3err.MaxMessageLengthExceeded:
		return err
	case errorOf(err).Code == s3err.MalformedXML && b.read == 0:
		return nil
	}
	return s3err.MalformedXML.Errorf("The path names only a bucket, but the body is no CreateBucketConfiguration. %s", usePathStyle)
}
