package mount

import (
	"bytes"
	"net/http"
	"os"
	"sync/atomic"
	"testing"

	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"

	"golang.org/x/sys/unix"
)

// meteredBucket counts the bytes of objects that are read and sent.
type meteredBucket struct {
	*standin.Bucket
	moved atomic.Int64
}

func (b *meteredBucket) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := b.Bucket.RoundTrip(r)
	if op := standin.Parse(r).Op; err == nil && op == standin.Get {
		b.moved.Add(answer.ContentLength)
	} else if op == standin.Put || op == standin.Part {
		b.moved.Add(r.ContentLength)
	}
	return answer, err
}

// copyRange copies as cp does, but at most n bytes, and then writes a tail.
func copyRange(t *testing.T, from, to string, n int, tail string) {
	t.Helper()
	in, err := os.Open(from)
	check(t, err)
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	check(t, err)
	defer out.Close()
	for copied := 1; copied > 0; n -= copied {
		copied, err = unix.CopyFileRange(int(in.Fd()), nil, int(out.Fd()), nil, n, 0)
		check(t, err)
	}
	_, err = out.WriteString(tail)
	check(t, err, out.Close())
}

func TestCopiesStayInTheBucket(t *testing.T) {
	b, data := &meteredBucket{Bucket: standin.New(standin.Store("amazon"))}, randomBytes(1, 9<<20)
	b.Put("a", data)
	b.Put("old", []byte("old"))
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1, Root: "mem://store", OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) {
		u, err := object.New(object.ProfileNamed("amazon").Apply(object.Options{
			URI: "s3://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Transport: b,
		}))
		return u, "s3", err
	}})
	dir := h.dirs[0]
	check(t, os.Mkdir(dir+"/d", 0o755), os.Link(dir+"/a", dir+"/d/link"), h.flush(t.Context(), "/"))
	if n := b.moved.Load(); n != 0 {
		t.Errorf("a link has moved %d bytes", n)
	}
	for _, dir := range h.dirs { // the kernels have its pages
		_, err := os.ReadFile(dir + "/old")
		check(t, err)
	}
	copyRange(t, dir+"/a", dir+"/new", 1<<30, "")
	copyRange(t, dir+"/a", dir+"/old", 1<<30, "")
	check(t, h.flush(t.Context(), "/"))
	if n := b.moved.Load(); n > 1<<20 { // opening a file reads its beginning
		t.Errorf("two copies have moved %d bytes", n)
	}
	copyRange(t, dir+"/a", dir+"/longer", 1<<30, "tail")
	copyRange(t, dir+"/a", dir+"/part", 2<<20, "")
	check(t, os.Remove(dir+"/a"), h.flush(t.Context(), "/"))
	for name, want := range map[string][]byte{"d/link": data, "new": data, "old": data, "longer": append(bytes.Clone(data), "tail"...), "part": data[:2<<20]} {
		for _, dir := range h.dirs {
			got, err := os.ReadFile(dir + "/" + name)
			if o := b.Objects()[name]; err != nil || !bytes.Equal(got, want) || o == nil || !bytes.Equal(o.Data, want) {
				t.Errorf("%s, or its object: %s; %v", name, difference(got, want), err)
			}
		}
	}
	if mode := b.Objects()["new"].Header.Get("X-Amz-Meta-Mode"); mode != "0100600" {
		t.Errorf("the copy has the mode %s", mode)
	}
}
