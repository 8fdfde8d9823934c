package proxy

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"goosefs/internal/wire/clusterpb"
)

// No path, copy source or prefix leads out of its bucket.
func FuzzKeys(f *testing.F) {
	for _, text := range []string{"/", "/b", "/b/k/", "/b/../c", "/b//", "//k", "b/%2e%2e/k", "b/k?versionId=null", "/api/v1/s3/b/a/./b", "a/b/c", "\x00"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		within := func(p, bucket string) {
			if p != path.Clean(p) || !strings.HasPrefix(p+"/", "/"+bucket+"/") || strings.ContainsAny(p, "\x00\n") {
				t.Errorf("%q leads to %q in the bucket %q", text, p, bucket)
			}
		}
		if o, err := parseObject(withoutPrefix(text)); err == nil && o != (object{}) {
			within(o.path(), o.bucket)
		}
		if o, err := parseSource(text); err == nil {
			within(o.path(), o.bucket)
		}
		if req, base := (listing{prefix: text, limit: 1}).request("b", ""); req != nil {
			if within(req.GetPath(), "b"); base+req.GetPrefix() != text {
				t.Errorf("the prefix %q became %q and %q", text, base, req.GetPrefix())
			}
		}
	})
}

func FuzzRanges(f *testing.F) {
	for _, text := range []string{"", "bytes=0-0", "bytes=5-", "bytes=-5", "bytes=-0", "bytes=9-1", "bytes=0-1,3-4", "bytes=0-9223372036854775807", "bytes=+1-2", "bytes=-"} {
		f.Add(text, uint32(0))
		f.Add(text, uint32(8))
	}
	f.Fuzz(func(t *testing.T, header string, size uint32) {
		for _, parse := range []func(string, int64) (span, error){parseRange, parseCopyRange} {
			s, err := parse(header, int64(size))
			if err != nil {
				continue
			}
			if s.offset < 0 || s.length < 0 || s.offset+s.length > int64(size) || !s.partial && s.length != int64(size) {
				t.Errorf("%q of %d bytes is %+v", header, size, s)
			}
			if again, err := parse(fmt.Sprintf("bytes=%d-%d", s.offset, s.offset+s.length-1), int64(size)); s.partial && (again != s || err != nil) {
				t.Errorf("%+v came back as %+v, %v", s, again, err)
			}
		}
	})
}

// Whatever a completion says, an object gets only uploaded parts, in order.
func FuzzXML(f *testing.F) {
	f.Add(`<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"aa"</ETag><ChecksumCRC32>AA==</ChecksumCRC32></Part><Part><PartNumber>3</PartNumber><ETag>bb</ETag></Part></CompleteMultipartUpload>`)
	f.Add(`<Delete xmlns="x"><Quiet>true</Quiet><Object><Key>k</Key></Object></Delete>`)
	f.Add(`<!DOCTYPE a [<!ENTITY b "c">]><Delete>&b;</Delete>`)
	f.Add("<Delete>" + strings.Repeat("<a>", 20_000))
	uploaded := []*clusterpb.UploadedPart{
		{Number: 1, Length: minPart, Description: &clusterpb.ObjectDescription{Etag: "aa"}}, {Number: 3, Description: &clusterpb.ObjectDescription{Etag: "bb"}},
	}
	f.Fuzz(func(t *testing.T, text string) {
		var complete completeRequest
		for _, to := range []any{&deleteRequest{}, &complete} {
			b, _ := newBody(strings.NewReader(text), -1)
			if err := readXML(b, to); err != nil && errorOf(err).Code.Status() != 400 {
				t.Errorf("the client is not told of its mistake: %v", err)
			}
		}
		parts, err := chooseParts(uploaded, complete.Parts)
		if err == nil && (len(parts) != len(complete.Parts) || len(parts) > 2 || len(parts) == 2 && parts[0] != uploaded[0]) {
			t.Errorf("%+v gave %v", complete.Parts, parts)
		}
	})
}
