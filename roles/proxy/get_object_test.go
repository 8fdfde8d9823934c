package proxy

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/ufs"
	s3object "goosefs/ufs/object"
	"goosefs/ufs/scheme"
)

// contested is a bucket in which a rival can come first: it acts right before the next request that would change the key "k".
type contested struct {
	*standin.Bucket
	rival atomic.Pointer[func()]
}

func (c *contested) RoundTrip(r *http.Request) (*http.Response, error) {
	if q := standin.Parse(r); q.Key == "k" && slices.Contains([]standin.Op{standin.Put, standin.Complete, standin.Delete}, q.Op) {
		if rival := c.rival.Swap(nil); rival != nil {
			(*rival)()
		}
	}
	return c.Bucket.RoundTrip(r)
}

// startContested mounts such a bucket as "s3".
func startContested(t *testing.T) (*stand, *contested) {
	b := &contested{Bucket: standin.New(standin.Store("amazon"))}
	s := start(t, rolestest.Options{OpenUFS: func(uri string, options map[string]string) (ufs.UFS, string, error) {
		if !strings.HasPrefix(uri, "s3:") {
			return scheme.Open(uri, options)
		}
		u, err := s3object.New(s3object.ProfileNamed("amazon").Apply(s3object.Options{
			URI: uri, Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Transport: b,
		}))
		return u, "s3", err
	}})
	s.must(s.fs.Mount(t.Context(), "/s3", "s3://bucket", client.MountOptions{}))
	return s, b
}

// bytesAt is what the bucket has under a key; "none" if nothing.
func (c *contested) bytesAt(key string) string {
	if o := c.Objects()[key]; o != nil {
		return string(o.Data)
	}
	return "none"
}

func TestBucketDecidesConditionalWrites(t *testing.T) {
	large := noise(1, bufferSize+1)
	put := func(s *stand, data, condition string) answer {
		return s.do("PUT /s3/k", data, condition, "Content-Type: a/b")
	}
	complete := func(s *stand, data, condition string) answer {
		return s.uploadTo("/s3/k", "Content-Type: a/b").add(1, data).complete(condition)
	}
	for name, w := range map[string]struct {
		data  string
		write func(s *stand, data, condition string) answer
	}{
		"small": {"ours", put}, "empty": {"", put}, "large": {large, put}, "parts": {"ours", complete}, "empty part": {"", complete},
		"copy": {"ours", func(s *stand, data, condition string) answer {
			s.do("PUT /s3/from", data, "Content-Type: a/b").ok()
			return s.do("PUT /s3/k", "", "X-Amz-Copy-Source: s3/from", condition)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := startContested(t)
			loses := func(condition string, rival func(), code s3api.Code, left string) {
				t.Helper()
				b.rival.Store(&rival)
				w.write(s, w.data, condition).fails(code)
				if a := s.do("GET /s3/k", ""); left == "none" {
					a.fails(s3api.NoSuchKey)
				} else {
					a.is(200, left)
				}
				if s.must(s.fs.Flush(t.Context(), "/s3", nil)); b.bytesAt("k") != left {
					t.Errorf("%s: the bucket has %.20q, want %.20q", condition, b.bytesAt("k"), left)
				}
			}
			wins := func(condition string) {
				t.Helper()
				w.write(s, w.data, condition).ok()
				if o := b.Objects()["k"]; b.bytesAt("k") != w.data || o.Header.Get("Content-Type") != "a/b" {
					t.Fatalf("%s: at the answer the bucket has %.20q, or lacks its headers", condition, b.bytesAt("k"))
				}
				reads := b.Asked(standin.Get)
				if s.do("GET /s3/k", "").is(200, w.data).has("Content-Type: a/b"); w.data == large && b.Asked(standin.Get) != reads {
					t.Errorf("%s: the winner has left the cache", condition)
				}
			}
			current := func() string { return "If-Match: " + s.do("HEAD /s3/k", "").ok().etag() }
			writes := func(data string) func() { return func() { b.Put("k", []byte(data)) } }

			loses("If-None-Match: *", writes(w.data), s3api.PreconditionFailed, w.data) // as two takers of a lock
			loses(current(), writes("theirs"), s3api.PreconditionFailed, "theirs")
			loses("If-Match: *", writes("again"), s3api.OperationAborted, "again")
			wins(current())
			loses(current(), func() { b.Delete("k") }, s3api.NoSuchKey, "none")
			wins("If-None-Match: *")

			// The cache is stale, and the client has the bucket's ETag.
			b.Put("k", []byte("unseen"))
			wins("If-Match: " + b.Objects()["k"].ETag)
			b.Delete("k")
			wins("If-None-Match: *")
		})
	}
}

func TestBucketDecidesConditionalDeletes(t *testing.T) {
	for name, remove := range map[string]func(s *stand, etag string) s3api.Code{
		"one": func(s *stand, etag string) s3api.Code { return s.do("DELETE /s3/k", "", "If-Match: "+etag).code() },
		"many": func(s *stand, etag string) s3api.Code {
			return s3api.Code(s.do("POST /s3?delete", "<Delete><Object><Key>k</Key><ETag>"+etag+"</ETag></Object></Delete>").text("Code"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := startContested(t)
			for _, c := range []struct {
				rival func()
				code  s3api.Code
				left  string
			}{
				{func() {}, "", "none"},
				{func() { b.Delete("k") }, s3api.NoSuchKey, "none"},
				{func() { b.Put("k", []byte("theirs")) }, s3api.PreconditionFailed, "theirs"},
			} {
				etag := s.do("PUT /s3/k", "task").ok().etag()
				s.must(s.fs.Flush(t.Context(), "/s3", nil))
				b.rival.Store(&c.rival)
				if code := remove(s, etag); code != c.code || b.bytesAt("k") != c.left {
					t.Errorf("the answer is %q, and the bucket has %q; want %q and %q", code, b.bytesAt("k"), c.code, c.left)
				}
				if code, want := remove(s, etag), cmp.Or(c.code, s3api.NoSuchKey); code != want {
					t.Errorf("a second removal gets %q, want %q", code, want)
				}
			}
		})
	}
}

// A table's commit is stored after its data, however small that is. The data need not wait for the bucket.
func TestConditionalPutFollowsEarlierPuts(t *testing.T) {
	s, b := startContested(t)
	s.do("PUT /s3/data/part", "rows").ok()
	var seen atomic.Value
	b.rival.Store(new(func() { seen.Store(b.bytesAt("data/part")) }))
	if s.do("PUT /s3/k", "commit", "If-None-Match: *").ok(); seen.Load() != "rows" {
		t.Errorf("at the commit the bucket had %q", seen.Load())
	}
}

// A put that the bucket refuses leaves nothing to be stored later.
func TestRefusedConditionalPutChangesNothing(t *testing.T) {
	s, b := startContested(t)
	b.Refuse = func(r standin.Request) *standin.Refusal {
		if r.Op == standin.Put {
			return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
		}
		return nil
	}
	s.do("PUT /s3/k", "commit", "If-None-Match: *").fails(s3api.AccessDenied)
	s.do("GET /s3/k", "").fails(s3api.NoSuchKey)
	s.must(s.fs.Flush(t.Context(), "/s3", nil))
}
