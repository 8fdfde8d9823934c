package proxy

import (
	"crypto/md5"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// smallCache takes one part of an upload, and no second.
const smallCache = 6 * blockSize

func (s *stand) uploadTo(p string, headers ...string) *upload {
	s.t.Helper()
	return &upload{stand: s, target: p + "?uploadId=" + s.do("POST "+p+"?uploads", "", headers...).ok().text("UploadId")}
}

// hiddenParts are the files in which the folder keeps parts.
func (s *stand) hiddenParts() []string {
	files, err := filepath.Glob(filepath.Join(s.cluster.Root, ".goosefs-*"))
	s.must(err)
	return files
}

func (s *stand) awaitNoHiddenParts() {
	s.t.Helper()
	wait.Until(s.t, "the hidden parts are removed", func() bool { return len(s.hiddenParts()) == 0 })
}

func TestLargerThanTheCache(t *testing.T) {
	one, two, last := noise(1, minPart), noise(2, 17<<20), noise(3, 10) // the second is too long for a worker's memory
	for name, kind := range map[string]client.WriteType{"ASYNC_THROUGH": client.AsyncThrough, "THROUGH": client.Through} {
		t.Run(name, func(t *testing.T) {
			s := start(t, rolestest.Options{Quota: smallCache}, func(o *Options) { o.Writes = kind })
			b := s.bucket(nil)
			for top, stored := range map[string]func(key string) string{
				"/bkt/": func(key string) string { data, _ := os.ReadFile(s.stored(key)); return string(data) },
				"/cos/": func(key string) string { data, _ := b.Get(key); return string(data) },
			} {
				s.do("PUT "+top+"d/parts", "old").ok() // whose put may still be pending
				u := s.uploadTo(top+"d/parts", "X-Amz-Meta-Of: me")
				u.add(2, one)
				u.do("PUT "+u.target+"&partNumber=5", one).ok() // is replaced
				u.do("PUT "+u.target+"&partNumber=6", one).ok() // is not chosen
				u.add(5, two).add(9, last)
				u.do("PUT "+u.target+"&partNumber=5", one, "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==").fails(s3api.BadDigest)
				s.do("GET "+top+"d/parts", "").is(200, "old")
				etag := u.complete().ok().text("ETag")
				if stored("d/parts") != one+two+last || u.complete().ok().text("ETag") != etag {
					t.Errorf("%s: the store has %d bytes after the answer", top, len(stored("d/parts")))
				}
				s.do("GET "+top+"d/parts", "").is(200, one+two+last).has("ETag: "+etag, "X-Amz-Meta-Of: me")

				s.do("PUT "+top+"new/dir/put", two, "Content-Type: a/b").ok().has(fmt.Sprintf(`ETag: "%x"`, md5.Sum([]byte(two))))
				s.do("PUT "+top+"new/dir/put", "", "X-Amz-Copy-Source: "+top+"new/dir/put", "X-Amz-Metadata-Directive: REPLACE", "Content-Type: c/d").ok()
				s.do("HEAD "+top+"new/dir/put", "").ok().has("Content-Type: c/d")
				if stored("new/dir/put") != two || s.do("GET "+top+"?uploads", "").ok().text("Key") != "" {
					t.Errorf("%s: the store has %d bytes of the put, or an upload is left", top, len(stored("new/dir/put")))
				}
			}
			s.wantKeys(b, "[d/parts new/dir/put]")
			if t.Failed() {
				return
			}
			if e := b.Entries(); e[0].Header.Get("X-Cos-Meta-Of")+e[0].Header.Get("X-Amz-Meta-Of") != "me" || e[1].Header.Get("Content-Type") != "c/d" {
				t.Errorf("the bucket has the headers %v and %v", e[0].Header, e[1].Header)
			}
			if wrong, err := s.fs.CheckConsistency(t.Context(), "/"); len(wrong) > 0 || err != nil {
				t.Errorf("inconsistent: %v (%v)", wrong, err)
			}
			s.awaitNoHiddenParts()
		})
	}
}

func TestPartsSideBySideNeverFillTheCache(t *testing.T) {
	s, part := start(t, rolestest.Options{Masters: 3, Quota: smallCache}), noise(1, minPart)
	var beforePart atomic.Pointer[func()] // once
	b := s.faultyBucket(func(_ http.ResponseWriter, r *http.Request) bool {
		if do := beforePart.Load(); r.URL.Query().Has("partNumber") && do != nil && beforePart.CompareAndSwap(do, nil) {
			(*do)()
		}
		return false
	})
	u, parts := s.uploadTo("/cos/k"), make([]string, 5)
	var sending sync.WaitGroup
	for i := range parts {
		sending.Go(func() { parts[i] = (&upload{stand: s, target: u.target}).add(i+1, part).parts })
	}
	sending.Wait()
	if s.wantKeys(b, "[]"); b.Uploads() != 1 {
		t.Errorf("the bucket has %d uploads", b.Uploads())
	}

	// While the completion sends the cached part, another program takes the key.
	u.parts = strings.Join(parts, "")
	beforePart.Store(new(func() { b.Put("k", []byte("theirs")) }))
	if a := u.complete(); a.code() != s3api.OperationAborted {
		t.Errorf("the completion: %d %s", a.status, a.body)
	}
	s.do("GET /cos/k", "").is(200, "theirs")

	// The leader dies at the same point of the next one.
	u.add(len(parts)+1, "end")
	sent, stopped, answered := make(chan struct{}), make(chan struct{}), make(chan answer, 1)
	beforePart.Store(new(func() { close(sent); <-stopped }))
	go func() { answered <- u.complete() }()
	select {
	case <-sent:
	case a := <-answered:
		t.Fatalf("no part was cached: %s", a.body)
	}
	s.cluster.StopMaster(s.cluster.Leader())
	close(stopped)
	if a := <-answered; a.code() != "" { // the new leader may not have heard of a worker yet
		t.Log("asked again after", a.body)
		s.cluster.WaitForWorkers(1)
		u.complete().ok()
	}
	if got, _ := b.Get("k"); string(got) != strings.Repeat(part, len(parts))+"end" {
		t.Errorf("the bucket has %d bytes", len(got))
	}
}

func TestFailedLargeUploadLeavesNothing(t *testing.T) {
	var refusing atomic.Value
	s, large := start(t, rolestest.Options{Quota: smallCache}), noise(1, 4*blockSize)
	b := s.bucket(&refusing)
	for _, key := range []string{"/bkt/k", "/cos/k"} {
		s.do("PUT "+key, "old").ok()
		u := s.uploadTo(key).add(1, large)
		u.complete("If-None-Match: *").fails(s3api.PreconditionFailed)
		s.do("DELETE "+u.target, "").ok()
		s.do("PUT "+key, large, "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==").fails(s3api.BadDigest)
	}
	s.wantKeys(b, "[k]")

	u := s.uploadTo("/cos/k").add(1, large)
	refusing.Store(http.MethodPost)
	u.complete().fails(s3api.AccessDenied)
	s.do("PUT /cos/k", large).fails(s3api.AccessDenied)
	refusing.Store(http.MethodPut)
	u.do("PUT "+u.target+"&partNumber=2", large).fails(s3api.AccessDenied)
	refusing.Store("")
	s.do("GET /cos/k", "").is(200, "old")
	u.complete().ok() // a refusal has not cost the parts
	s.do("GET /cos/k", "").is(200, large)

	s.awaitNoHiddenParts()
	u = s.upload("k").add(1, large)
	s.must(os.Remove(s.hiddenParts()[0]))
	u.complete().fails(s3api.InvalidPart)
	s.do("DELETE "+u.target, "").ok()
	wait.Until(t, "the stores have no uploads", func() bool {
		return b.Uploads() == 0 && maps.Equal(s.store(), map[string]string{"k": "old"})
	})
	s.do("GET /bkt/k", "").is(200, "old")
}

func TestLargeObjectOfAUser(t *testing.T) {
	s, large, ctx := start(t, rolestest.Options{Quota: smallCache, Permissions: true}), noise(1, 4*blockSize), t.Context()
	s.must(os.Chmod(s.stored(""), 0o777))
	s.as("ann").do("PUT /bkt/k", large).ok()
	if info, err := s.fs.Stat(ctx, "/bkt/k", client.StatOptions{}); err != nil || info.Owner != "ann" || info.Persistence != "PERSISTED" {
		t.Errorf("%+v, %v", info, err)
	}
	s.as("bob").do("PUT /bkt/k", large).fails(s3api.AccessDenied)

	// A part that was placed in the store counts only once a worker has sent it.
	upload, err := s.fs.StartMultipart(ctx, &clusterpb.StartMultipartRequest{Path: "/bkt/k"})
	s.must(err)
	file, err := s.fs.Reserve(ctx)
	s.must(err)
	_, err = s.fs.PlacePart(ctx, &clusterpb.PlacePartRequest{Path: "/bkt/k", Upload: upload, Id: file.ID, Length: 1})
	s.must(err)
	if err := s.fs.AddPart(ctx, &clusterpb.AddPartRequest{Path: "/bkt/k", Upload: upload, Number: 1, Bytes: &clusterpb.NewBytes{Id: file.ID, Size: 1}}); errnoOf(err) != syscall.EIO {
		t.Errorf("a part without bytes: %v", err)
	}
	for errno, req := range map[syscall.Errno]*clusterpb.PlacePartRequest{syscall.EINVAL: {Number: maxPartNumber + 1}, syscall.EIDRM: {Upload: 1}} {
		req.Path, req.Upload, req.Id = "/bkt/k", req.GetUpload()+upload, file.ID
		if _, err := s.fs.PlacePart(ctx, req); errnoOf(err) != errno {
			t.Errorf("%v: %v", req, err)
		}
	}
}
