package proxy

import (
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
)

func TestCopiesAreNoMoreOpen(t *testing.T) {
	s := start(t, rolestest.Options{Permissions: true})
	ann, bob := s.as("ann"), s.as("bob")
	s.do("PUT /bkt/first", "x").ok()
	chmod := func(key string, mode uint32) { s.must(s.fs.Chmod(t.Context(), "/bkt"+key, mode)) }
	expect := func(key string, want uint32) {
		t.Helper()
		if info, err := s.fs.Stat(t.Context(), "/bkt"+key, client.StatOptions{}); err != nil || info.Mode != want {
			t.Errorf("%s has the mode %o, want %o: %v", key, info.Mode, want, err)
		}
	}
	chmod("", 0o777)
	ann.do("PUT /bkt/from", "secret").ok()
	const source = "x-amz-copy-source: /bkt/from"
	for key, mode := range map[string]uint32{"/public": 0o644, "/group": 0o640, "/private": 0o600} {
		chmod("/from", mode)
		ann.do("PUT /bkt"+key, "", source).ok()
		expect(key, mode)
		ann.upload(key[1:]+"-parts").add(1, "", source).complete().ok()
		expect(key+"-parts", mode)
	}

	chmod("/from", 0o600)
	ann.do("PUT /bkt/public", "", source, "If-None-Match: *").fails(s3api.PreconditionFailed)
	expect("/public", 0o644)
	ann.do("PUT /bkt/public", "", source).ok()
	expect("/public", 0o600)

	bob.do("PUT /bkt/of-bob", "old").ok()
	chmod("/of-bob", 0o666)
	ann.do("PUT /bkt/of-bob", "", source).fails(s3api.AccessDenied)
	bob.do("GET /bkt/of-bob", "").is(200, "old")
}
