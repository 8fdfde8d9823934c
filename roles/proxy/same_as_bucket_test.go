package proxy

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/s3test"

	"github.com/minio/minio-go/v7/pkg/signer"
)

var seeds = flag.Uint64("seeds", 2, "how many runs the random tests make")

// side is a bucket and the way to it.
type side struct {
	*stand
	bucket string
}

// do sends a request in which BUCKET stands for the bucket.
func (s side) do(line, body string, headers ...string) answer {
	headers = slices.Clone(headers)
	for i := range headers {
		headers[i] = strings.ReplaceAll(headers[i], "BUCKET", s.bucket)
	}
	r := s.unsigned(strings.ReplaceAll(line, "BUCKET", s.bucket), body, headers...)
	return s.send(signer.SignV4(*r, s.key.ID, s.key.Secret, "", "us-east-1"))
}

// object tells all that a client can learn of a key.
func (s side) object(key string) string {
	a := s.do("GET /BUCKET/"+key, "")
	if a.status != 200 || strings.HasSuffix(key, "/") {
		return fmt.Sprint(a.status)
	}
	told := []string{a.body}
	for _, name := range slices.Sorted(maps.Keys(a.header)) {
		if lower := strings.ToLower(name); slices.Contains(keptHeaders(), lower) || strings.HasPrefix(lower, metadataPrefix) && !strings.Contains(lower, "goosefs-") {
			told = append(told, lower+": "+a.header.Get(name))
		}
	}
	tags := s.do("GET /BUCKET/"+key+"?tagging", "").ok().texts("Key", "Value")
	slices.Sort(tags)
	return fmt.Sprintf("%q %q", told, tags)
}

func (s side) keys() []string { return s.do("GET /BUCKET?list-type=2", "").ok().texts("Key") }

// randomCall returns a call and its description. Its body is unlike all others.
func randomCall(r *rand.Rand, step int) (call func(side) string, what string) {
	keys := []string{"a", "b%20c", "d/e", "d/f", "d/g/h", "i/j/k"}
	key, from, body := keys[r.IntN(len(keys))], keys[r.IntN(len(keys))], fmt.Sprint("step ", step)
	headers := []string{fmt.Sprint("Content-Type: text/x-", step)}
	for _, h := range []string{"Content-Encoding: gzip", "Cache-Control: no-cache", fmt.Sprintf("X-Amz-Meta-M%d: v", r.IntN(3)), fmt.Sprint("X-Amz-Tagging: t=a%20b&u=v", step)} {
		if r.IntN(2) == 0 {
			headers = append(headers, h)
		}
	}
	request := func(line, body string, headers ...string) (func(side) string, string) {
		return func(s side) string { return fmt.Sprint(s.do(line, body, headers...).status / 100) }, fmt.Sprint(line, headers)
	}
	switch kind := r.IntN(12); {
	case kind < 3:
		return request("PUT /BUCKET/"+key, body, headers...)
	case kind == 3:
		return func(s side) string {
			target := "/BUCKET/" + key + "?uploadId=" + s.do("POST /BUCKET/"+key+"?uploads", "", headers...).ok().text("UploadId")
			part := "<Part><PartNumber>1</PartNumber><ETag>" + s.do("PUT "+target+"&partNumber=1", body).ok().etag() + "</ETag></Part>"
			return fmt.Sprint(s.do("POST "+target, "<CompleteMultipartUpload>"+part+"</CompleteMultipartUpload>").status)
		}, "an upload in parts of " + key
	case kind < 6:
		return request("DELETE /BUCKET/"+key, "")
	case kind == 6 && from != key:
		return request("PUT /BUCKET/"+key, "", "X-Amz-Copy-Source: BUCKET/"+from)
	case kind == 7:
		return request("PUT /BUCKET/"+key+"?tagging", fmt.Sprintf("<Tagging><TagSet><Tag><Key>s</Key><Value>v%d</Value></Tag></TagSet></Tagging>", step))
	case kind == 8:
		return request([]string{"PUT", "DELETE"}[r.IntN(2)]+" /BUCKET/"+[]string{"m/", "n/o/"}[r.IntN(2)], "")
	case kind == 9:
		return func(s side) string { return fmt.Sprint(s.keys()) }, "a listing"
	}
	return func(s side) string { return s.object(key) }, "a read of " + key
}

// The same calls go to the proxy and straight to a store, and another program writes to both buckets. The answers are the same, and so
// are the buckets after a flush.
func TestSameAsTheBucket(t *testing.T) {
	need.Long(t, "needs versitygw")
	g := s3test.Start(t, false)
	s := start(t, rolestest.Options{SyncInterval: time.Nanosecond})
	store := *s
	store.address, store.key = g.Endpoint, client.AccessKey{ID: g.Key, Secret: g.Secret}
	for seed := range *seeds {
		behind, straight := side{&store, g.Bucket(t)}, side{&store, g.Bucket(t)}
		cached := side{s, behind.bucket}
		if seed%2 == 1 {
			cached.stand = s.another(writingThrough)
		}
		s.must(s.fs.Mount(t.Context(), "/"+cached.bucket, "s3://"+behind.bucket, client.MountOptions{Options: map[string]string{
			"fs.s3a.endpoint": "http://" + g.Endpoint, "aws.accessKeyId": g.Key, "aws.secretKey": g.Secret,
		}}))
		flush := func() { s.must(s.fs.Flush(t.Context(), "/"+cached.bucket, nil)) }
		r, story := rand.New(rand.NewPCG(seed, 2)), ""
		same := func(what, got, want string) {
			if story += what + "\n"; got != want {
				t.Fatalf("seed %d:\n%sgives %s, and straight at the store %s", seed, story, got, want)
			}
		}
		for step := range 80 {
			call, what := randomCall(r, step)
			ours := cached
			if r.IntN(4) == 0 {
				flush() // or it would be a conflict
				ours, what = behind, "another program: "+what
			}
			same(what, call(ours), call(straight))
		}
		flush()
		same("the listing of the store", fmt.Sprint(behind.keys()), fmt.Sprint(straight.keys()))
		for _, key := range straight.keys() {
			key = strings.ReplaceAll(key, " ", "%20")
			same("the store's "+key, behind.object(key), straight.object(key))
			same("the proxy's "+key, cached.object(key), straight.object(key))
		}
	}
}
