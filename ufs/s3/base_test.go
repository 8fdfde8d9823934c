package s3

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	"goosefs/test/s3test"
	"goosefs/test/ufstest"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// The server is one like Supabase's: it has buckets below a path, and wants a signature of the whole path.
func TestEndpointWithAPath(t *testing.T) {
	const base = "/storage/v1/s3"
	g := s3test.Start(t, false)
	t.Parallel()
	front := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			signed, _, _ := strings.Cut(strings.SplitAfter(r.In.Header.Get("Authorization"), "SignedHeaders=")[1], ",")
			for name := range r.Out.Header {
				if !strings.Contains(";"+signed+";", ";"+strings.ToLower(name)+";") && name != "Content-Type" {
					r.Out.Header.Del(name)
				}
			}
			if r.Out.URL.Path, _ = strings.CutPrefix(r.In.URL.Path, base); r.Out.URL.Path == r.In.URL.Path {
				t.Errorf("a request for %s", r.In.URL)
			}
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host, r.Out.URL.RawPath = "http", g.Endpoint, g.Endpoint, strings.TrimPrefix(r.In.URL.EscapedPath(), base)
			r.Out = signer.SignV4(*r.Out, g.Key, g.Secret, "", defaultRegion)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	t.Cleanup(front.Close)
	open := func(t *testing.T) ufstest.Fixture {
		return mount(t, g, "s3://"+g.Bucket(t)+"/a set", map[string]string{endpoint: front.URL + base + "/", partSize: "5MB"})
	}
	ufstest.Run(t, open)
	ufstest.RunChanger(t, open)
}

// The gateway checks signatures. With the bucket as the endpoint's path, a folder stands in for a bucket, which serves for single objects.
func TestPathOfAnEndpointIsSigned(t *testing.T) {
	g := s3test.Start(t, false)
	t.Parallel()
	bucket := g.Bucket(t)
	noFault(t, g.Put(t.Context(), bucket, "inner/a b+ü", []byte("text")))
	u, err := New("s3://inner", map[string]string{endpoint: g.Endpoint + "/" + bucket, secure: "false", accessKey: g.Key, secretKey: g.Secret}, nil)
	noFault(t, err)
	defer u.Close()
	info, _, err := u.StatKey(t.Context(), "a b+ü")
	if err != nil || info.Size != 4 {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestWhereABucketIs(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL", "http://other.invalid")
	t.Setenv("AWS_REGION", "eu-west-1")
	for _, c := range []struct{ uri, endpoint, want string }{
		{"hf://buckets/ann/runs/a/b", "", "hub s3.hf.co/ann runs a/b us-east-1"},
		{"HF://buckets/Ann/Ann/", "", "hub s3.hf.co/Ann Ann  us-east-1"},
		{"hf://buckets/ann/runs", "http://mirror.invalid:81/", "hub mirror.invalid:81/ann runs  us-east-1"},
		{"hf://buckets/ann/runs", "https://s3.hf.co/ann", "hub s3.hf.co/ann runs  us-east-1"},
		{"hf://buckets/ann", "", "write hf://buckets/OWNER/NAME"},
		{"hf://buckets/../runs", "", "write hf://buckets/OWNER/NAME"},
		{"s3://runs/a", "s3.hf.co/ann", "hub s3.hf.co/ann runs a eu-west-1"},
		{"s3://runs", "https://p.supabase.invalid/storage/v1/s3/", "S3 p.supabase.invalid/storage/v1/s3 runs  eu-west-1"},
		{"s3://runs", "https://store.invalid/runs", "leave out the bucket"},
		{"s3://runs", "https://id.r2.cloudflarestorage.com/runs/a", "leave out the bucket"},
		{"s3://runs", "https://store.invalid/a/../b", "want host[:port][/path]"},
	} {
		opt, err := configure(c.uri, map[string]string{endpoint: c.endpoint}, nil)
		got := strings.Join([]string{map[bool]string{true: "hub", false: "S3"}[opt.Hub], opt.Endpoint, opt.Bucket, opt.Prefix, opt.Region}, " ")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s at %q: %s, want %s", c.uri, c.endpoint, got, c.want)
		}
	}
}
