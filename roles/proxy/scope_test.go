package proxy

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
)

func TestScope(t *testing.T) {
	s := start(t, rolestest.Options{}, func(o *Options) { o.Scope = "/bkt/a/b" })
	for _, line := range []string{"PUT /bkt/a/", "PUT /bkt/a/b/x", "GET /bkt/a/b/x", "HEAD /bkt", "GET /bkt?prefix=a/", "GET /bkt?prefix=a/b/x", "GET /"} {
		s.do(line, "").ok()
	}
	for _, line := range []string{"PUT /bkt/a/bc", "PUT /bkt/a", "GET /bkt/x", "PUT /other", "GET /bkt?prefix=c", "DELETE /bkt/a/", "DELETE /bkt", "POST /bkt/x?uploads"} {
		s.do(line, "").fails(s3api.AccessDenied)
	}
	s.do("PUT /bkt/a/b/y", "", "X-Amz-Copy-Source: /bkt/x").fails(s3api.AccessDenied)
	if got := s.do("POST /bkt?delete", "<Delete><Object><Key>x</Key></Object></Delete>").ok().text("Code"); got != string(s3api.AccessDenied) {
		t.Errorf("the deletion of a key outside got %q", got)
	}
}

func TestSourcesOfTwoClusters(t *testing.T) {
	other := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	key := client.AccessKey{ID: "AKIA", Secret: "the user's", User: auth.ProcessUser()}
	first := start(t, rolestest.Options{})
	s := first.another(func(o *Options) {
		o.Scope, o.Key = "/bkt/in", key
		for _, scope := range []string{"/bkt/in-out", "/second"} {
			o.Others = append(o.Others, Source{scope, other.ClientConfig(client.Config{})})
		}
	})
	s.do("GET /bkt", "").fails(s3api.InvalidAccessKeyID)
	s.key = key
	for _, bucket := range []string{"bkt", "second"} {
		s.must(os.Mkdir(filepath.Join(other.Root, bucket), 0o755))
	}
	for _, line := range []string{"PUT /bkt/in/a", "PUT /bkt/in/b", "PUT /bkt/in-out/c"} {
		s.do(line, line).ok()
	}
	s.do("PUT /second/copy", "", "X-Amz-Copy-Source: /bkt/in/a").ok()
	if _, err := other.Client().Stat(t.Context(), "/second/copy", client.StatOptions{}); err != nil {
		t.Errorf("the other cluster lacks the copy: %v", err)
	}
	if got := s.do("GET /", "").ok().texts("Name"); !slices.Equal(got, []string{"bkt", "second"}) {
		t.Errorf("the buckets are %q", got)
	}
	var keys []string
	for marker := ""; len(keys) < 9; marker = keys[len(keys)-1] {
		page := s.do("GET /bkt?prefix=in&max-keys=1&marker="+marker, "").ok()
		if keys = append(keys, page.texts("Key")...); page.text("IsTruncated") != "true" {
			break
		}
	}
	if !slices.Equal(keys, []string{"in-out/c", "in/a", "in/b"}) {
		t.Errorf("the keys are %q", keys)
	}
	s.do("POST /bkt?delete", "<Delete><Object><Key>in/a</Key></Object><Object><Key>in-out/c</Key></Object></Delete>").ok()
	if got := s.do("GET /bkt", "").ok().texts("Key"); !slices.Equal(got, []string{"in/b"}) {
		t.Errorf("after a deletion the keys are %q", got)
	}
	s.do("GET /bkt/x", "").fails(s3api.AccessDenied)
	s.key.Secret = "a guess"
	s.do("GET /bkt/in/b", "").fails(s3api.SignatureDoesNotMatch)
}
