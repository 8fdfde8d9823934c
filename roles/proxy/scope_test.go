package proxy

import (
	"testing"

	"goosefs/roles/proxy/internal/s3err"
	"goosefs/roles/rolestest"
)

func TestScope(t *testing.T) {
	s := start(t, rolestest.Options{}, func(o *Options) { o.Scope = "/bkt/a/b" })
	for _, line := range []string{"PUT /bkt/a/", "PUT /bkt/a/b/x", "GET /bkt/a/b/x", "HEAD /bkt", "GET /bkt?prefix=a/", "GET /bkt?prefix=a/b/x", "GET /"} {
		s.do(line, "").ok()
	}
	for _, line := range []string{"PUT /bkt/a/bc", "PUT /bkt/a", "GET /bkt/x", "PUT /other", "GET /bkt?prefix=c", "DELETE /bkt/a/", "DELETE /bkt", "POST /bkt/x?uploads"} {
		s.do(line, "").fails(s3err.AccessDenied)
	}
	s.do("PUT /bkt/a/b/y", "", "X-Amz-Copy-Source: /bkt/x").fails(s3err.AccessDenied)
	if got := s.do("POST /bkt?delete", "<Delete><Object><Key>x</Key></Object></Delete>").ok().text("Code"); got != string(s3err.AccessDenied) {
		t.Errorf("the deletion of a key outside got %q", got)
	}
}
