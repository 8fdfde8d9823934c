package proxy

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/roles/proxy/s3api"
)

const (
	apiPrefix = "/api/v1/s3" // where Alluxio and GooseFS serve S3
	maxKey    = 1024         // bytes of a new key
	maxName   = 255          // bytes between two slashes
)

// object is what a request is about: the service, a bucket, or a key in it. A key that ends with a slash is a directory.
type object struct{ bucket, key string }

func withoutPrefix(path string) string {
	if rest, has := strings.CutPrefix(path, apiPrefix); has && (rest == "" || rest[0] == '/') {
		return rest
	}
	return path
}

// parseObject reads /BUCKET/KEY. Its [object.path] is then clean, and within the bucket.
func parseObject(path string) (object, error) {
	bucket, key, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	o := object{bucket, key}
	if why := checkName(bucket); why != "" && o != (object{}) {
		return object{}, s3api.InvalidBucketName.Errorf("%.64q cannot be a bucket: %s.", bucket, why)
	}
	if key == "" {
		return o, nil
	}
	return o, checkKey(key)
}

// checkKey refuses a key that cannot be a path.
func checkKey(key string) error {
	for name := range strings.SplitSeq(strings.TrimSuffix(key, "/"), "/") {
		if why := checkName(name); why != "" {
			code := s3api.InvalidArgument
			if len(name) > maxName {
				code = s3api.KeyTooLong
			}
			return code.Errorf("The key %.200q cannot be a path: %s.", key, why)
		}
	}
	return nil
}

// checkName says why a text cannot be the name of a file; "" if it can.
func checkName(name string) string {
	switch {
	case name == "":
		return "a name between slashes is empty"
	case name == "." || name == "..":
		return "it has . or .. as a name"
	case len(name) > maxName:
		return "a name between slashes has more than 255 bytes"
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return "it has control characters, or is not UTF-8"
	}
	return ""
}

// checkNew refuses a key that is too long for S3. Files with such paths can be read and removed.
func (o object) checkNew() error {
	if len(o.key) > maxKey {
		return s3api.KeyTooLong.Errorf("The key has %d bytes, at most %d are allowed.", len(o.key), maxKey)
	}
	return nil
}

func (o object) directory() bool { return strings.HasSuffix(o.key, "/") }

func (o object) path() string { return strings.TrimSuffix("/"+o.bucket+"/"+o.key, "/") }

// A client that puts the bucket into the host name sends only the key as the path. Its first name must not be taken for the bucket.

const domainsProperty = "goosefs.proxy.domains"

// ownNames are the host names that a proxy knows as its own, in lower case.
func ownNames(o Options) []string {
	host, _ := os.Hostname() // empty if there is none
	names := slices.Concat([]string{"localhost", host}, o.names, o.Domains)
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

// addressing is what a host name says of a request. With neither field set, the path has the bucket.
type addressing struct {
	bucket  string   // that the host names
	doubted []string // beginnings of the host that may be meant as a bucket, if there is one of that name
}

// addressingOf reads a Host header.
func (o Options) addressingOf(header string) (a addressing) {
	host := strings.ToLower(strings.TrimSuffix((&url.URL{Host: header}).Hostname(), "."))
	if _, err := netip.ParseAddr(host); err == nil || slices.Contains(o.names, host) {
		return a
	}
	leaf := o.leaf()
	wildcard := leaf != nil && leaf.VerifyHostname(host) == nil // the whole may be a name of the proxy too
	for i := range len(host) {
		if host[i] != '.' {
			continue
		}
		bucket, domain := host[:i], host[i+1:]
		if slices.ContainsFunc(o.Domains, func(d string) bool { return strings.EqualFold(d, domain) }) || !wildcard && slices.Contains(o.names, domain) {
			return addressing{bucket: bucket}
		}
		if validBucket(bucket) {
			a.doubted = append(a.doubted, bucket)
		}
	}
	return a
}

// target is /BUCKET/KEY of the request. It refuses one that can be read both ways.
func (q *request) target() (string, error) {
	a := q.proxy.options.addressingOf(q.r.Host)
	if a.bucket != "" {
		return "/" + a.bucket + q.r.URL.Path, nil
	}
	for _, name := range a.doubted {
		switch is, err := q.proxy.isBucket(q.ctx, name); {
		case err != nil:
			return "", err
		case is:
			return "", s3api.InvalidRequest.Errorf("The host name %.200s begins with the bucket %s, and the proxy does not know it. Add the proxy's own name to %s.",
				q.r.Host, name, domainsProperty)
		}
	}
	return withoutPrefix(q.r.URL.Path), nil
}

const (
	absenceKept  = 2 * time.Second
	absencesKept = 1024
)

// absences remembers for a moment which names are no buckets, so that a request in path style costs no further call.
type absences struct {
	sync.Mutex
	since map[string]time.Time
}

// isBucket reports whether there is a top directory. While the source of / does not answer, only those count that the masters know.
func (p *Proxy) isBucket(ctx context.Context, name string) (bool, error) {
	p.absent.Lock()
	since := p.absent.since[name]
	p.absent.Unlock()
	if time.Since(since) < absenceKept {
		return false, nil
	}
	asked := time.Now()
	info, err := p.own.Stat(ctx, "/"+name, client.StatOptions{MaxAge: -1})
	if _, answered := errors.AsType[*wire.Error](err); err != nil && !answered || info.Dir {
		return info.Dir, err
	}
	p.absent.Lock()
	defer p.absent.Unlock()
	if p.absent.since == nil || len(p.absent.since) >= absencesKept {
		p.absent.since = map[string]time.Time{}
	}
	p.absent.since[name] = asked
	return false, nil
}

const usePathStyle = "Set the client to use path style: http://HOST:PORT/BUCKET/KEY."

// checkForBucket refuses a request to create or delete a bucket that was meant for an object: some SDKs name the operation in x-id, and
// the body of an object is no configuration.
func (q *request) checkForBucket() error {
	if strings.HasSuffix(q.query.Get("x-id"), "Object") || q.r.Header.Get("X-Amz-Copy-Source") != "" {
		return s3api.InvalidRequest.Errorf("The request is for an object, but its path names only a bucket. %s", usePathStyle)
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
	case err == nil || errorOf(err).Code != s3api.MalformedXML && errorOf(err).Code != s3api.MaxMessageLengthExceeded:
		return err
	case errorOf(err).Code == s3api.MalformedXML && b.read == 0:
		return nil
	}
	return s3api.MalformedXML.Errorf("The path names only a bucket, but the body is no CreateBucketConfiguration. %s", usePathStyle)
}
