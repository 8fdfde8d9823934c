package draft

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"goosefs/internal/client"
)

// Whatever is written and cut in any order, no checksum contradicts the bytes.
func TestChecksumsFollowTheBytes(t *testing.T) {
	const size, unit = 4 * client.ChecksumPiece, client.ChecksumPiece / 4
	random := rand.New(rand.NewPCG(1, 2))
	var sums checksums
	data, known := make([]byte, size), 0
	for step := range 200 {
		off := random.IntN(size/unit)*unit + random.IntN(8)/7
		p := data[off:min(size, off+(1+random.IntN(6))*unit)]
		if step%10 == 9 {
			clear(data[off:])
			sums.cut(int64(off))
		} else {
			copy(p, bytes.Repeat([]byte{byte(step)}, len(p)))
			sums.add(p, int64(off))
		}
		if err := sums.check(data, 0); err != nil {
			t.Fatalf("step %d: %v", step, err)
		}
		for i, crc := range sums.of(0, size) {
			if crc == 0 {
				continue
			}
			if known++; crc != client.Checksum(0, data[i*client.ChecksumPiece:][:client.ChecksumPiece]) {
				t.Fatalf("step %d: piece %d", step, i)
			}
		}
	}
	if known == 0 {
		t.Error("no checksum was ever known")
	}
}

func TestAFlippedBitIsNotRead(t *testing.T) {
	data := bytes.Repeat([]byte("goose"), client.ChecksumPiece/2)
	var sums checksums
	for off := 0; off < len(data); off += 4096 {
		sums.add(data[off:off+4096], int64(off))
	}
	for _, at := range []int{0, client.ChecksumPiece, len(data) - 1} {
		data[at] ^= 1
		if n, err := (checkedData{bytes.NewReader(data), &sums, nil}).ReadAt(make([]byte, len(data)), 0); n != 0 || !errors.Is(err, syscall.EIO) {
			t.Errorf("byte %d: %d, %v", at, n, err)
		}
		data[at] ^= 1
	}
}
