package s3

import (
	"strings"
	"testing"

	"goosefs/test/s3test"
	"goosefs/test/ufstest"

	"github.com/minio/minio-go/v7"
)

// mount mounts a prefix of a bucket of a gateway as its owner.
func mount(t testing.TB, g *s3test.Gateway, uri string, more map[string]string) ufstest.Fixture {
	t.Helper()
	options := map[string]string{endpoint: "http://" + g.Endpoint, accessKey: g.Key, secretKey: g.Secret}
	for name, value := range more {
		options[name] = value
	}
	u, err := New(uri, options, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Close() })
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(uri, "s3://"), "/")
	if prefix != "" {
		prefix += "/"
	}
	f := s3test.Hands(g.Owner, bucket, prefix)
	f.UFS = u
	return f
}

func TestSuite(t *testing.T) {
	g := s3test.Start(t, false)
	ufstest.Run(t, func(t *testing.T) ufstest.Fixture {
		return mount(t, g, "s3://"+g.Bucket(t)+"/a set/of data", map[string]string{partSize: "5MB"})
	})
}

func TestSuiteVersioned(t *testing.T) {
	g := s3test.Start(t, true)
	ufstest.Run(t, func(t *testing.T) ufstest.Fixture {
		bucket := g.Bucket(t)
		if err := g.Owner.SetBucketVersioning(t.Context(), bucket, minio.BucketVersioningConfiguration{Status: "Enabled"}); err != nil {
			t.Fatal(err)
		}
		f := mount(t, g, "s3://"+bucket, map[string]string{versioned: "true", partSize: "5MB"})
		f.Kept = true
		const why = "versitygw keeps the folder of a file that was removed"
		f.Cannot = map[string]string{"Gone": why, "MkdirRemove": why, "Staged": why}
		return f
	})
}

func TestChanger(t *testing.T) {
	g := s3test.Start(t, false)
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
		return mount(t, g, "s3://"+g.Bucket(t)+"/a set", map[string]string{partSize: "5MB"})
	})
}

func TestChangerVersioned(t *testing.T) {
	g := s3test.Start(t, true)
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
		bucket := g.Bucket(t)
		if err := g.Owner.SetBucketVersioning(t.Context(), bucket, minio.BucketVersioningConfiguration{Status: "Enabled"}); err != nil {
			t.Fatal(err)
		}
		f := mount(t, g, "s3://"+bucket, map[string]string{versioned: "true", partSize: "5MB"})
		f.Kept, f.Cannot = true, map[string]string{}
		for _, name := range []string{"PutFile", "PutConflict", "Upload", "UploadConflict", "Adopt", "MoveDir", "RemoveMoved"} {
			f.Cannot[name] = "versitygw keeps the folder of a file that was removed"
		}
		return f
	})
}
