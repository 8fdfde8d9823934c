package proxy

import (
	"context"
	"crypto/x509"
	"errors"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/roles/proxy/s3api"
)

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
