package proxy

import (
	"crypto/md5"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

func TestMultipart(t *testing.T) {
	s := start(t, rolestest.Options{Masters: 3, Workers: 2})
	one, two := noise(1, minPart+1), noise(2, 10)
	s.do("PUT /bkt/k", "old").ok()
	u := s.upload("k", "X-Amz-Meta-Of: me", "X-Amz-Checksum-Algorithm: CRC64NVME")
	u.do("PUT "+u.target+"&partNumber=1", "replaced").ok()
	u.do("PUT "+u.target+"&partNumber=5", "unused").ok()
	u.add(1, one)

	// Parts are hidden. The upload goes on at another proxy, under another leader.
	if got := s.store(); !maps.Equal(got, map[string]string{"k": "old"}) || s.do("GET /bkt", "").text("Size") != "3" {
		t.Errorf("the store has %.20q", got)
	}
	s.cluster.StopMaster(s.cluster.Leader())
	s.cluster.WaitForWorkers(2)
	u.stand = s.another()
	u.add(7, two)
	if a := u.do("GET "+u.target+"&part-number-marker=1&max-parts=1", ""); a.text("PartNumber") != "5" || a.text("IsTruncated") != "true" {
		t.Errorf("the second part: %s", a.body)
	}
	u.complete("X-Amz-Checksum-Crc64nvme: " + sumOf(s3api.CRC64NVME, "other")).fails(s3api.BadDigest)
	u.complete("X-Amz-Mp-Object-Size: 1").fails(s3api.InvalidRequest)
	u.complete("If-None-Match: *").fails(s3api.PreconditionFailed)
	s.do("GET /bkt/k", "").is(200, "old")

	first, second := md5.Sum([]byte(one)), md5.Sum([]byte(two))
	etag, sum := fmt.Sprintf(`"%x-2"`, md5.Sum(append(first[:], second[:]...))), sumOf(s3api.CRC64NVME, one+two)
	for range 2 { // a client that got no answer asks again
		if a := u.complete("X-Amz-Checksum-Crc64nvme: " + sum).ok(); a.text("ETag") != etag || a.text("ChecksumCRC64NVME") != sum {
			t.Errorf("completed: %s", a.body)
		}
	}
	if moved := u.proxy.counts.received.Load() + u.proxy.counts.sent.Load(); moved != int64(len(two)) {
		t.Errorf("the proxy has moved %d bytes", moved)
	}
	for range 2 { // as parts, and when it is persisted
		s.do("GET /bkt/k", "").is(200, one+two).has("ETag: "+etag, "X-Amz-Meta-Of: me")
		s.do("GET /bkt/k?partNumber=2", "").is(206, two).has("X-Amz-Mp-Parts-Count: 2")
		if !maps.Equal(s.store(), map[string]string{"k": one + two}) {
			t.Error("the store has other files")
		}
	}
	s.do("GET /bkt/k?partNumber=3", "").fails(s3api.InvalidPart)
	u.do("PUT "+u.target+"&partNumber=1", "late").fails(s3api.NoSuchUpload)
}

func TestMultipartRefusals(t *testing.T) {
	s := start(t, rolestest.Options{})
	u := s.upload("k").add(1, "small").add(2, noise(3, blockSize))
	first, second, _ := strings.Cut(strings.Replace(u.parts, "</Part>", "</Part>|", 1), "|")
	for parts, code := range map[string]s3api.Code{
		"": s3api.MalformedXML, "<Part>": s3api.MalformedXML, first + second: s3api.EntityTooSmall, second + first: s3api.InvalidPartOrder,
		strings.Replace(first, ">1<", ">2<", 1): s3api.InvalidPart, strings.Replace(first, ">1<", ">3<", 1): s3api.InvalidPart,
	} {
		u.parts = parts
		u.complete().fails(code)
	}
	u.do("PUT "+u.target+"&partNumber=10001", "x").fails(s3api.InvalidArgument)
	u.do("GET "+strings.Replace(u.target, "/k?", "/other?", 1), "").fails(s3api.NoSuchUpload)
	u.do("GET /bkt/k?uploadId=none", "").fails(s3api.NoSuchUpload)
	u.do("POST /bkt/k?uploads", "", "X-Amz-Checksum-Algorithm: SHA1", "X-Amz-Checksum-Type: FULL_OBJECT").fails(s3api.InvalidRequest)

	s.upload("d/1")
	s.upload("d/2")
	if a := s.do("GET /bkt?uploads&delimiter=/", ""); a.text("Key") != "k" || a.text("Prefix") != " d/" {
		t.Errorf("the uploads: %s", a.body)
	}
	if a := s.do("GET /bkt?uploads&key-marker=d/1&max-uploads=1", ""); a.text("Key") != "d/2" || a.text("IsTruncated") != "true" {
		t.Errorf("the second upload: %s", a.body)
	}
	wait.Until(s.t, "the parts are cached", func() bool { return s.cached() >= blockSize })
	u.do("DELETE "+u.target, "").is(204, "")
	u.parts = first
	u.complete().fails(s3api.NoSuchUpload)
	wait.Until(s.t, "the parts leave the cache", func() bool { return s.cached() == 0 })
}

func TestAbandonedUploadIsAborted(t *testing.T) {
	s := start(t, rolestest.Options{MultipartAfter: 2 * time.Second})
	wait.Until(s.t, "an upload gets a part in time", func() bool {
		return s.do("PUT "+s.upload("k").target+"&partNumber=1", "part").status == 200
	})
	wait.Until(s.t, "it is gone", func() bool { return s.do("GET /bkt?uploads", "").ok().text("Key") == "" && s.cached() == 0 })
}

func TestLostPartReplacesNothing(t *testing.T) {
	s := start(t, rolestest.Options{WorkerTimeout: 2 * time.Second})
	s.do("PUT /bkt/k", "old").ok()
	s.store()
	u := s.upload("k").add(1, "new")
	s.another(func(o *Options) { o.Writes = client.MustCache }).do("PUT /bkt/cached", "x").ok()
	s.cluster.StopWorker(0)
	wait.Until(s.t, "what only that worker had counts as lost", func() bool {
		info, err := s.fs.Stat(t.Context(), "/bkt/cached", client.StatOptions{})
		return err == nil && info.Persistence == "LOST"
	})
	u.complete().fails(s3api.InvalidPart)
	if got := s.store(); got["k"] != "old" {
		t.Errorf("the store has %q", got)
	}
}
