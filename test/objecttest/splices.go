package objecttest

import (
	"net/http"
	"testing"

	"goosefs/ufs"
	"goosefs/ufs/object"
	"goosefs/ufs/ufstest"
)

// bytesOfSplices counts the bodies that pass the proxy while a file of 20 MiB is changed in part. The mount has written the file itself.
func bytesOfSplices(t *testing.T, u *object.UFS, f ufstest.Fixture, p *Proxy) {
	const little = 8 << 10 // the new bytes, and the XML of requests and answers
	w := ufstest.BeginSplicing(t, u, "f", "").Write(ufstest.Bytes(20 << 20))
	old := w.Land()
	change := func(what string, most int64, fill func(from ufs.Object, data []byte)) {
		var sent, received int64
		p.Plan(-1, func(r *http.Response) bool {
			if sent += r.Request.ContentLength; r.Request.Method != http.MethodHead {
				received += max(r.ContentLength, 0)
			}
			return true
		})
		data := w.Want
		w = ufstest.BeginSplicing(t, u, "f", old.Version)
		fill(old, data)
		old = w.Land()
		t.Logf("%s: %d requests", what, p.Hits())
		p.Plan(0, nil)
		t.Logf("%s: %d bytes sent, %d received", what, sent, received)
		if sent > most || received > most {
			t.Errorf("%s: want at most %d bytes each way", what, most)
		}
		w.Check(f.UFS)
	}
	change("100 bytes appended", little, func(from ufs.Object, data []byte) {
		w.Splice(from, data, 0, len(data)).Write(ufstest.Bytes(100))
	})
	change("100 bytes changed, the rest in pieces", 5<<20+little, func(from ufs.Object, data []byte) {
		for off := 0; off < 8<<20; off += 1 << 19 {
			w.Splice(from, data, off, 1<<19)
		}
		w.Write(ufstest.Bytes(100)).Splice(from, data, 8<<20+100, len(data)-8<<20-100)
	})
}
