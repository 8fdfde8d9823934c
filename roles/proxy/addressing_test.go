package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"testing"

	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"

	"github.com/minio/minio-go/v7/pkg/signer"
)

func TestBucketInTheHostName(t *testing.T) {
	s := start(t, rolestest.Options{}, func(o *Options) { o.Domains = []string{"S3.known.test"} })
	at := func(host, line, body string) answer {
		r := s.unsigned(line, body)
		r.Host = host
		return s.send(signer.SignV4(*r, s.key.ID, s.key.Secret, "", "anywhere"))
	}
	s.do("PUT /empty", `<CreateBucketConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><LocationConstraint>x</LocationConstraint></CreateBucketConfiguration>`).ok()
	at("other.localhost:9211", "PUT /bkt/k", "data").fails(s3api.NoSuchBucket)
	at("bkt.localhost", "DELETE /empty", "").ok() // the key
	at("bkt.s3.unknown.test", "PUT /empty/k", "data").fails(s3api.InvalidRequest)
	at("bkt.s3.known.test:9211", "PUT /empty/k", "data").ok()
	if got := at("bkt.s3.known.test", "GET /?list-type=2", "").ok().text("Key"); got != "empty/k" {
		t.Errorf("the bucket lists %q", got)
	}
	s.do("DELETE /bkt/empty/k", "").ok()
	s.do("DELETE /empty?x-id=DeleteObject", "").fails(s3api.InvalidRequest)
	s.do("PUT /file", "", "X-Amz-Copy-Source: bkt/k").fails(s3api.InvalidRequest)
	s.do("PUT /file", "data").fails(s3api.MalformedXML)
	s.do("PUT /empty", "<Other/>").fails(s3api.MalformedXML)
	at("s3.example.com", "PUT /bkt/plain", "data").ok()
	if got := s.store(); len(got) != 1 || got["plain"] != "data" {
		t.Errorf("the bucket has %v", got)
	}
	if top, err := os.ReadDir(s.cluster.Root); err != nil || len(top) != 2 || top[1].Name() != "empty" {
		t.Errorf("the store has %v, %v", top, err)
	}
}

func TestOwnNames(t *testing.T) {
	leaf := &x509.Certificate{DNSNames: []string{"s3.example.com", "example.org", "*.example.org"}}
	o := Options{names: []string{"", "Node", "a.node"}, Certificate: func() *tls.Certificate { return &tls.Certificate{Leaf: leaf} }}.withDefaults()
	for host, want := range map[string]string{
		"b.s3.example.com:1": "{b []}", "b.c.NODE.": "{b.c []}", "s3.example.com": "{ []}", "lake.example.org": "{ [lake lake.example]}", "a.node": "{ []}",
		"[::1]:1": "{ []}", "100.100.1.1": "{ []}", "a.b.example.net": "{ [a.b a.b.example]}",
	} {
		if got := fmt.Sprint(o.addressingOf(host)); got != want {
			t.Errorf("%s: %s, want %s", host, got, want)
		}
	}
}
