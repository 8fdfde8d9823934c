package proxy

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/costest"
	"goosefs/test/rolestest"
)

// bucket mounts a stand-in for COS as the bucket "cos". While refusing is set, it refuses the requests of that method.
func (s *stand) bucket(refusing *atomic.Value) *costest.Server {
	return s.faultyBucket(func(w http.ResponseWriter, r *http.Request) bool {
		refused := refusing != nil && refusing.Load() == r.Method
		if refused {
			w.WriteHeader(http.StatusForbidden)
		}
		return refused
	})
}

// faultyBucket is the same with a [costest.Server.Fault].
func (s *stand) faultyBucket(fault func(http.ResponseWriter, *http.Request) bool) *costest.Server {
	b := costest.Start(s.t)
	b.Fault = fault
	s.must(s.fs.Mount(s.t.Context(), "/cos", "cosn://"+b.Bucket, client.MountOptions{Options: map[string]string{
		"fs.cosn.userinfo.secretId": b.ID, "fs.cosn.userinfo.secretKey": b.Secret, "fs.cosn.bucket.endpoint_suffix": b.Suffix, "fs.cosn.useHttps": "false",
	}}))
	return b
}

func (s *stand) wantKeys(b *costest.Server, want string) {
	s.t.Helper()
	s.must(s.fs.Flush(s.t.Context(), "/cos", nil))
	var keys []string
	for _, e := range b.Entries() {
		keys = append(keys, e.Key)
	}
	if fmt.Sprint(keys) != want {
		s.t.Errorf("the bucket has %v, want %s", keys, want)
	}
}

func TestBucketGetsOnlyTheKeysThatWerePut(t *testing.T) {
	s := start(t, rolestest.Options{})
	b := s.bucket(nil)
	b.Put("made/", nil)
	b.Put("made/k", nil)
	b.Put("theirs/k", nil)
	s.do("PUT /cos/a/b/k", "x").ok()
	s.do("PUT /cos/c/d/", "").ok()
	s.wantKeys(b, "[a/b/k c/d/ made/ made/k theirs/k]")
	s.do("PUT /cos/a/", "").ok()
	s.wantKeys(b, "[a/ a/b/k c/d/ made/ made/k theirs/k]")
	s.do("DELETE /cos/a/", "").ok()
	s.wantKeys(b, "[a/b/k c/d/ made/ made/k theirs/k]")
	for _, key := range []string{"a/b/k", "c/d/", "made/k", "theirs/k"} {
		s.do("DELETE /cos/"+key, "").ok()
	}
	s.wantKeys(b, "[made/]")
}

// A directory without a marker is in the bucket only while one of its keys is.
func TestImpliedDirectoryWithoutKeys(t *testing.T) {
	var refusing atomic.Value
	s, ctx := start(t, rolestest.Options{}, writingThrough), t.Context()
	b := s.bucket(&refusing)
	s.do("PUT /cos/d/k", "x").ok()
	b.Remove("d/k")
	s.must(s.fs.Rename(ctx, "/cos/d", "/cos/e"))
	s.wantKeys(b, "[e/]")

	refusing.Store(http.MethodPut)
	s.do("PUT /cos/f/k", "x").fails(s3api.AccessDenied) // and stays pending
	var names []string
	for info, err := range s.fs.List(ctx, "/cos/f", client.StatOptions{Sync: true}) {
		s.must(err)
		names = append(names, info.Name)
	}
	if wrong, err := s.fs.CheckConsistency(ctx, "/cos/f"); fmt.Sprint(names, wrong, err) != "[k] [] <nil>" {
		t.Errorf("the directory lists %v, and is inconsistent in %v (%v)", names, wrong, err)
	}
}

func TestListingIsCompleteOrFails(t *testing.T) {
	s := start(t, rolestest.Options{})
	b := s.bucket(nil)
	for _, key := range []string{"both/report", "both/report/part", "raw//a", "raw/b", "well/k"} {
		b.Put(key, nil)
	}
	for prefix, key := range map[string]string{"": "report", "both/": "report", "raw/": "/"} {
		a := s.do("GET /cos?prefix="+prefix, "")
		if a.fails(s3api.KeyConflict); !strings.Contains(a.text("Message"), `the key "`+key+`"`) {
			t.Errorf("the listing of %q says: %s", prefix, a.text("Message"))
		}
	}
	s.do("GET /cos?delimiter=/", "").ok()
	s.do("GET /cos?prefix=well/", "").ok()
}

func TestHeadersThatCannotBeRead(t *testing.T) {
	var refusing atomic.Value
	s := start(t, rolestest.Options{})
	b := s.bucket(&refusing)
	b.Put("k", []byte("x"))
	s.do("GET /cos", "").ok()
	refusing.Store(http.MethodHead)
	s.do("HEAD /cos/k", "").ok()
	s.do("PUT /cos/copy", "", "X-Amz-Copy-Source: cos/k").fails(s3api.AccessDenied)
	refusing.Store("")
	s.wantKeys(b, "[k]")
}

func TestTagsInAFolder(t *testing.T) {
	s := start(t, rolestest.Options{})
	s.outside("k")
	tags := func(key, want string) {
		t.Helper()
		if got := s.do("GET /bkt/"+key+"?tagging", "").ok().texts("Key", "Value"); fmt.Sprint(got) != want {
			t.Errorf("%s has the tags %v, want %s", key, got, want)
		}
	}
	tags("k", "[]")
	s.do("PUT /bkt/k?tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>").ok()
	s.do("PUT /bkt/kept", "", "X-Amz-Copy-Source: bkt/k").ok()
	s.do("PUT /bkt/new", "", "X-Amz-Copy-Source: bkt/k", "X-Amz-Tagging-Directive: REPLACE", "X-Amz-Tagging: b=2").ok()
	s.do("DELETE /bkt/k?tagging", "").ok()
	tags("k", "[]")
	tags("kept", "[a 1]")
	tags("new", "[b 2]")
	s.do("PUT /bkt/x", "", "X-Amz-Copy-Source: bkt/k", "X-Amz-Tagging-Directive: OTHER").fails(s3api.InvalidArgument)
	s.do("DELETE /bkt/none?tagging", "").fails(s3api.NoSuchKey)
}

// A bucket whose keys may not tag gets nothing that it would refuse, and the client hears why.
func TestTagsThatTheBucketRefuses(t *testing.T) {
	s := start(t, rolestest.Options{})
	b := s.faultyBucket(func(w http.ResponseWriter, r *http.Request) bool {
		tagged := r.Header.Get("X-Amz-Tagging")+r.Header.Get("X-Cos-Tagging") != ""
		if tagged {
			w.WriteHeader(http.StatusForbidden)
		}
		return tagged
	})
	s.do("PUT /cos/plain", "x").ok()
	for _, request := range [][]string{{"PUT /cos/k"}, {"POST /cos/k?uploads"}, {"PUT /cos/k", "X-Amz-Copy-Source: cos/plain", "X-Amz-Tagging-Directive: REPLACE"}} {
		a := s.do(request[0], "", append(request[1:], "X-Amz-Tagging: team=a")...)
		if a.fails(s3api.AccessDenied); !strings.Contains(a.text("Message"), "cos:PutObjectTagging") {
			t.Errorf("%s: %s", request, a.text("Message"))
		}
	}
	s.wantKeys(b, "[plain]")
}
