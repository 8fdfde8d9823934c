package cosn

import (
	"bytes"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
)

// Bytes that change on their way to the store do not become the object: the store notices, and they are sent again.
func TestDamagedUpload(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"whole": 1000, "in parts": 2<<20 + 1000} {
		t.Run(name, func(t *testing.T) {
			s := costest.Start(t)
			var damaged atomic.Bool
			s.Fault = func(_ http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodPut && damaged.CompareAndSwap(false, true) {
					body, _ := io.ReadAll(r.Body)
					body[len(body)/2] ^= 1
					r.Body = io.NopCloser(bytes.NewReader(body))
				}
				return false
			}
			data := ufstest.Bytes(size)
			write(t, mount(t, s, ""), "f", data)
			if got, _ := s.Get("f"); !bytes.Equal(got, data) || !damaged.Load() {
				t.Errorf("damaged: %t; the store has %d bytes, and not those that were written", damaged.Load(), len(got))
			}
		})
	}
}
