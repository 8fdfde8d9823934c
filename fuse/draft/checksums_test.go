package draft

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"goosefs/internal/crc"
	"goosefs/internal/extent"
)

// Whatever is written and cut in any order, no checksum contradicts the bytes.
func TestChecksumsFollowTheBytes(t *testing.T) {
	const size, unit = 4 * crc.Chunk, crc.Chunk / 4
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
		for i, sum := range sums.of(0, size) {
			if sum == 0 {
				continue
			}
			if known++; sum != crc.Update(0, data[i*crc.Chunk:][:crc.Chunk]) {
				t.Fatalf("step %d: chunk %d", step, i)
			}
		}
	}
	if known == 0 {
		t.Error("no checksum was ever known")
	}
}

func TestAFlippedBitIsNotRead(t *testing.T) {
	data := bytes.Repeat([]byte("goose"), crc.Chunk/2)
	var sums checksums
	for off := 0; off < len(data); off += 4096 {
		sums.add(data[off:off+4096], int64(off))
	}
	for _, at := range []int{0, crc.Chunk, len(data) - 1} {
		data[at] ^= 1
		if n, err := (checkedData{bytes.NewReader(data), &sums, nil}).ReadAt(make([]byte, len(data)), 0); n != 0 || !errors.Is(err, syscall.EIO) {
			t.Errorf("byte %d: %d, %v", at, n, err)
		}
		data[at] ^= 1
	}
}

// A saved draft is verified by the size of chunks that its digest was made with. Release 0.7 names none.
func TestDigestsOfEachRelease(t *testing.T) {
	data, all := bytes.Repeat([]byte("goose"), 1<<19), extent.Spans{{To: 5 << 19}}
	var sums checksums
	sums.add(data, 0)
	released := digest{Of: all}
	for piece := range slices.Chunk(data, 1<<20) {
		released.add(crc.Update(0, piece))
	}
	for _, d := range []digest{sums.digest(all), released} {
		intact := d.verify(bytes.NewReader(data), all)
		if damaged := d.verify(bytes.NewReader(append([]byte("x"), data[1:]...)), all); intact != nil || damaged != errDamagedData {
			t.Errorf("chunks of %d: %v, and with damage %v", d.Chunk, intact, damaged)
		}
	}
}
