package write

import (
	"net/http"
	"strings"
	"testing"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/objecttest"
	"goosefs/test/rolestest"
	"goosefs/test/s3test"
)

// A small file is not staged in a bucket. An object with its bytes is taken for an earlier try; another one stays.
func TestSmallFileIsPutIntoABucket(t *testing.T) {
	t.Parallel()
	g := s3test.Start(t, false)
	bucket, proxy := g.Bucket(t), objecttest.Start(t, g.Endpoint)
	f, ctx := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1}).Client(), t.Context()
	options := map[string]string{"fs.s3a.endpoint": "http://127.0.0.1:" + proxy.Port, "aws.accessKeyId": g.Key, "aws.secretKey": g.Secret}
	if err := f.Mount(ctx, "/b", "s3://"+bucket, client.MountOptions{Options: options}); err != nil {
		t.Fatal(err)
	}
	proxy.Plan(100, objecttest.On(http.MethodPut, func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, ".staged") }, func(*http.Response) {}))
	files := draft.New(f, draft.Options{Type: client.CacheThrough})
	publish := func(d *draft.File, data, want string) {
		t.Helper()
		defer d.Close()
		if _, err := d.WriteAt([]byte(data), 0); err != nil {
			t.Fatal(err)
		}
		err := d.Publish(ctx, d.Info().Path)
		if got, _ := g.Get(ctx, bucket, d.Info().Name); string(got) != want || (err == nil) != (data == want) {
			t.Errorf("the bucket has %q of %s, want %q; %v", got, d.Info().Path, want, err)
		}
		same(t, f, d.Info().Path, []byte(data))
	}
	for _, c := range []struct{ name, meanwhile, want string }{{"new", "", "ours"}, {"again", "ours", "ours"}, {"taken", "mine", "mine"}} {
		d, err := files.Create(ctx, "/b/"+c.name, 0)
		if err == nil && c.meanwhile != "" {
			err = g.Put(ctx, bucket, c.name, []byte(c.meanwhile))
		}
		if err != nil {
			t.Fatal(err)
		}
		publish(d, "ours", c.want)
	}
	publish(files.Open(stat(t, f, "/b/new")), "next", "next")
	if proxy.Hits() != 0 {
		t.Errorf("%d files were staged", proxy.Hits())
	}
}
