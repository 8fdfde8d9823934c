package s3

import (
	"testing"

	"goosefs/test/objecttest"
	"goosefs/test/s3test"
	"goosefs/test/ufstest"
	"goosefs/ufs/object"
)

func TestFaults(t *testing.T) {
	g := s3test.Start(t, false)
	p := objecttest.Start(t, g.Endpoint)
	bucket := g.Bucket(t)
	opt, err := configure("s3://"+bucket, map[string]string{endpoint: "http://127.0.0.1:" + p.Port, accessKey: g.Key, secretKey: g.Secret}, nil)
	if err != nil {
		t.Fatal(err)
	}
	objecttest.Faults(t, opt, s3test.Hands(g.Owner, bucket, ""), p)
}

func TestChanges(t *testing.T) {
	g := s3test.Start(t, false)
	p := objecttest.Start(t, g.Endpoint)
	objecttest.Changes(t, p, func(t *testing.T) (object.Options, ufstest.Fixture) {
		bucket := g.Bucket(t)
		opt, err := configure("s3://"+bucket, map[string]string{endpoint: "http://127.0.0.1:" + p.Port, accessKey: g.Key, secretKey: g.Secret, partSize: "5MB"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return opt, s3test.Hands(g.Owner, bucket, "")
	})
}
