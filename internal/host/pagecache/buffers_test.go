package pagecache

import (
	"bytes"
	"testing"
	"unsafe"
)

func TestBuffersAreAlignedApartAndBounded(t *testing.T) {
	const buffers = 5
	b := Buffers{Bytes: buffers*maxBuffer + 7}
	for _, n := range []int{0, minBuffer - 1, maxBuffer + 1} {
		if p, _ := b.Get(n); p != nil {
			t.Errorf("got a buffer of %d bytes", n)
		}
	}
	for _, n := range []int{minBuffer, maxBuffer} {
		var lent [buffers][]byte
		var release [buffers]func()
		for i := range lent {
			if lent[i], release[i] = b.Get(n); len(lent[i]) != n || uintptr(unsafe.Pointer(&lent[i][0]))%Page != 0 {
				t.Fatalf("buffer %d has %d bytes at %p", i, len(lent[i]), lent[i])
			}
			copy(lent[i], bytes.Repeat([]byte{byte(i)}, n))
		}
		if p, _ := b.Get(n); p != nil {
			t.Error("got more buffers than there are")
		}
		for i, p := range lent {
			if bytes.Count(p, []byte{byte(i)}) != n {
				t.Errorf("buffer %d overlaps another", i)
			}
			release[i]()
		}
	}
}
