package s3

import (
	"bytes"
	"syscall"
	"testing"

	"goosefs/test/s3test"
	"goosefs/ufs"
	"goosefs/ufs/object"

	"github.com/minio/minio-go/v7"
)

func TestFindAndCopyVersions(t *testing.T) {
	t.Parallel()
	g, ctx := s3test.Start(t, true), t.Context()
	bucket := g.Bucket(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	opt, err := configure("s3://"+bucket+"/in", map[string]string{endpoint: "http://" + g.Endpoint, accessKey: g.Key, secretKey: g.Secret, partSize: "5MB"}, nil)
	must(err)
	opt.MostCopy = 5 << 20
	u, err := object.New(opt)
	must(err)
	defer u.Close()
	put := func(name string, data []byte) ufs.Object {
		must(g.Put(ctx, bucket, "in/"+name, data))
		info, err := u.Stat(ctx, name)
		must(err)
		return ufs.Object{Name: name, Version: info.Version}
	}
	find := func(o ufs.Object) ufs.Sought {
		files := []ufs.Sought{{Object: o}}
		_, err := u.FindAndList(ctx, "", files, nil)
		must(err)
		return files[0]
	}
	versioning := func(status string) {
		must(g.Owner.SetBucketVersioning(ctx, bucket, minio.BucketVersioningConfiguration{Status: status}))
	}

	early := put("early", []byte("early"))
	versioning("Enabled")
	versioning("Suspended")
	if f := find(early); !f.Readable || f.Lasting != "" {
		t.Errorf("without an id, while versioning is suspended: %+v", f)
	}
	versioning("Enabled")
	for name, data := range map[string][]byte{"small": []byte("small"), "large": bytes.Repeat([]byte("large"), 2<<20)} {
		old := put(name, data)
		_, err := u.CopyVersion(ctx, old, ufs.Object{Name: name + ".moved"})
		must(err)
		if f := find(ufs.Object{Name: name + ".moved", Version: old.Version}); !f.Readable || f.Lasting == "" {
			t.Errorf("a copy of %s, perhaps with another ETag: %+v", name, f)
		}
		now := put(name, []byte("other"))
		f := find(old)
		if f.Readable || f.Lasting == "" {
			t.Fatalf("%s after it was replaced: %+v", name, f)
		}
		kept := ufs.Object{Name: name, Version: f.Lasting}
		if _, err := u.CopyVersion(ctx, kept, ufs.Object{Name: name}); ufs.Errno(err) != syscall.EEXIST {
			t.Errorf("a copy of %s over a version that is not named: %v", name, err)
		}
		_, err = u.CopyVersion(ctx, kept, now)
		must(err)
		if got, err := g.Get(ctx, bucket, "in/"+name); !bytes.Equal(got, data) {
			t.Errorf("%s has %d bytes, want %d: %v", name, len(got), len(data), err)
		}
	}
}
