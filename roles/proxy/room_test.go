package proxy

import (
	"fmt"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

func TestFullCacheSlowsWritersDown(t *testing.T) {
	s, data := start(t, rolestest.Options{Quota: 4 * blockSize}), noise(1, 3*blockSize/2)
	for i := range 6 {
		wait.Until(t, "the object is taken", func() bool { // as clients do; on a busy host the wait may end first
			a := s.do(fmt.Sprint("PUT /bkt/", i), data)
			if a.code() != s3api.SlowDown {
				a.ok()
			}
			return a.code() != s3api.SlowDown
		})
	}
	if got := s.store(); len(got) != 6 || got["5"] != data {
		t.Errorf("the store has %d objects", len(got))
	}
}

func TestUnfinishedUploadFillsTheCache(t *testing.T) {
	s, data := start(t, rolestest.Options{Quota: 4 * blockSize}, func(o *Options) { o.Writes = client.MustCache }), noise(1, 3*blockSize/2)
	u := s.upload("dead").add(1, data).add(2, data) // no wait frees these
	s.do("PUT /bkt/next", data).fails(s3api.SlowDown)
	if uploads, err := s.fs.Uploads(t.Context()); err != nil || len(uploads) != 1 || uploads[0].Path != "/bkt/dead" || uploads[0].Bytes != 2*int64(len(data)) {
		t.Errorf("the uploads are %v (%v)", uploads, err)
	}
	s.do("DELETE "+u.target, "").ok()
}

// A bucket outside all sources takes objects only from a proxy that is to keep them in the cache.
func TestObjectsNeedASource(t *testing.T) {
	s := start(t, rolestest.Options{})
	s.cluster = rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, NoRoot: true, Auth: auth.Options{Scheme: auth.SIMPLE}})
	s.fs = s.cluster.Client()
	s = s.another().as(s.key.User)
	s.do("PUT /cached", "").ok()
	s.another(func(o *Options) { o.Writes = client.MustCache }).do("PUT /cached/k", "x").ok()
	for _, refusing := range []*stand{s, s.another(func(o *Options) { o.Client.Writes = client.CacheThrough })} {
		refusing.do("PUT /cached/k", "y").fails(s3api.AccessDenied)
		refusing.do("PUT /cached/deep/k", "y").fails(s3api.AccessDenied)
		refusing.do("PUT /cached/copy", "", "X-Amz-Copy-Source: /cached/k").fails(s3api.AccessDenied)
		refusing.do("POST /cached/k?uploads", "").fails(s3api.AccessDenied)
	}
	s.do("GET /cached/k", "").is(200, "x")
	s.do("DELETE /cached/k", "").ok()
	s.do("DELETE /cached", "").ok()
}
