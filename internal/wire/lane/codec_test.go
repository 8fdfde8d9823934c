package lane

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"goosefs/test/wait"

	"google.golang.org/grpc/mem"
)

func sumsOf(content []byte) (sums []uint32) {
	for chunk := range slices.Chunk(content, CheckedSize) {
		sums = append(sums, crc32.Checksum(chunk, crc32.MakeTable(crc32.Castagnoli)))
	}
	return sums
}

// Only a bare socket takes chunks. Damaged ones fail the call, and the next call does without.
func TestChunksAreChecked(t *testing.T) {
	const n = 40 * CheckedSize
	content := contentOf(0, n)
	flipped := slices.Clone(content)
	flipped[n-7] ^= 1
	for name, stored := range map[string][]byte{"intact": content, "flipped": flipped, "truncated": content[:n-7]} {
		t.Run(name, func(t *testing.T) {
			eachNetwork(t, true, func(t *testing.T, r *rig) {
				file, err := os.Create(t.TempDir() + "/data")
				if err == nil {
					defer file.Close()
					_, err = file.WriteAt(stored, CheckedSize)
				}
				if err != nil {
					t.Fatal(err)
				}
				r.blocks.chunks.Store(&FileRange{File: file, Off: CheckedSize, Sums: sumsOf(content)})
				var first error
				if name != "intact" && strings.HasSuffix(t.Name(), "tcp") {
					first = ErrMismatch
				}
				for _, want := range []error{first, nil} {
					r.awaitLane()
					if got, _, err := r.read(t.Context(), "ann", fileBlock, 0, n); err != want || !bytes.HasPrefix(content, got) {
						t.Errorf("%d bytes, %v; want %v", len(got), err, want)
					}
				}
			})
		})
	}
}

func TestChunksAreReadInAnyPieces(t *testing.T) {
	content, got := contentOf(0, 3*CheckedSize), make([]byte, 3*CheckedSize)
	sums, _ := binary.Append(nil, binary.BigEndian, sumsOf(content))
	content[len(content)-1]++
	r, _ := Checked(bytes.NewReader(content), sums)
	n, err := io.ReadFull(iotest.OneByteReader(r), got)
	if err != ErrMismatch || !bytes.Equal(got[:n], content[:2*CheckedSize]) {
		t.Errorf("%d bytes, %v", n, err)
	}
}

// The more bytes clients do not take, the smaller are the frames; what comes back, or is lost, counts no more.
func TestFrameBuffers(t *testing.T) {
	b := NewBuffers(32 << 20)
	type lent struct {
		buf  *[]byte
		pool mem.BufferPool
	}
	var taken []lent
	for held := 0; held < 40<<20; {
		buf, pool := b.Lend(1 << 30)
		want := 64 << 10
		switch {
		case held < 16<<20:
			want = 1 << 20
		case held < 24<<20:
			want = 256 << 10
		}
		if len(*buf) != want {
			t.Fatalf("%d bytes are held, and the next frame has %d", held, len(*buf))
		}
		taken = append(taken, lent{buf, pool})
		held += cap(*buf)
	}
	if buf, pool := b.Lend(100); len(*buf) != 100 || pool != mem.BufferPool(b) {
		t.Errorf("a small one: %d bytes", len(*buf))
	}
	for _, l := range taken[:100] {
		*l.buf = (*l.buf)[:7] // a frame may be shorter than its buffer
		l.pool.Put(l.buf)
	}
	taken = nil // gRPC drops the others
	wait.Until(t, "all buffers are freed", func() bool { runtime.GC(); return b.held.Load() == 0 })
}
