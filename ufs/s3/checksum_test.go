package s3

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"goosefs/test/objecttest"
	"goosefs/test/s3test"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// Parts have the cheapest checksum that the store confirms, and a part that is damaged on its way is sent again.
func TestChecksumsOfParts(t *testing.T) {
	const algorithm = "X-Amz-Checksum-Algorithm"
	g := s3test.Start(t, false)
	for name, store := range map[string]struct {
		answer func(*http.Response) // to a request that offers CRC32C
		header string               // of each part
		offers int32                // in two uploads
	}{
		"knows CRC32C":          {func(*http.Response) {}, "X-Amz-Checksum-Crc32c", 2},
		"does not confirm it":   {func(r *http.Response) { r.Header.Del(algorithm) }, "Content-Md5", 1},
		"refuses it":            {objecttest.Status(http.StatusBadRequest, "InvalidArgument"), "Content-Md5", 1},
		"does not implement it": {objecttest.Status(http.StatusNotImplemented, "NotImplemented"), "Content-Md5", 1},
	} {
		t.Run(name, func(t *testing.T) {
			var offers, parts atomic.Int32
			proxy := httptest.NewServer(&httputil.ReverseProxy{
				Rewrite: func(r *httputil.ProxyRequest) {
					r.SetURL(&url.URL{Scheme: "http", Host: g.Endpoint})
					r.Out.Host = r.In.Host // it is signed
					if r.In.Header.Get(store.header) != "" && parts.Add(1) == 1 {
						body, _ := io.ReadAll(r.Out.Body)
						body[len(body)/2] ^= 1
						r.Out.Body = io.NopCloser(bytes.NewReader(body))
					}
				},
				ModifyResponse: func(r *http.Response) error {
					if r.Request.Header.Get(algorithm) != "" {
						offers.Add(1)
						store.answer(r)
					}
					return nil
				},
			})
			defer proxy.Close()
			bucket, data := g.Bucket(t), ufstest.Bytes(6<<20)
			u := mount(t, g, "s3://"+bucket, map[string]string{endpoint: proxy.URL, partSize: "5MB"}).UFS
			for _, key := range []string{"first", "second"} {
				w, err := ufs.Create(t.Context(), u, key, 0o644)
				if err == nil {
					_, err = w.Write(data)
				}
				if err == nil {
					_, err = w.Commit(t.Context())
				}
				if err != nil {
					t.Fatal(err)
				}
				if got, err := g.Get(t.Context(), bucket, key); err != nil || !bytes.Equal(got, data) {
					t.Errorf("the store has other bytes for %s: %d, %v", key, len(got), err)
				}
			}
			if offers.Load() != store.offers || parts.Load() != 5 {
				t.Errorf("%d offers of CRC32C, and %d parts with %s; want %d and 5", offers.Load(), parts.Load(), store.header, store.offers)
			}
		})
	}
}
