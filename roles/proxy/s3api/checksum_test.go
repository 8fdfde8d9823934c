package s3api

import (
	"bytes"
	"encoding/hex"
	"testing"
)

func sum(a Algorithm, data []byte) []byte {
	h := a.New()
	h.Write(data)
	return h.Sum(nil)
}

func TestCheckValues(t *testing.T) {
	for name, want := range map[string]string{"crc32": "cbf43926", "Crc32c": "e3069283", "CRC64NVME": "ae8b14860a799888", "sha1": "f7c3bc1d808e04732adf679965ccc34ca7ae3441"} {
		if a, known := ParseAlgorithm(name); !known || hex.EncodeToString(sum(a, []byte("123456789"))) != want {
			t.Errorf("%s is not %s", name, want)
		}
	}
	if _, known := ParseAlgorithm("xxhash3"); known || SHA256.Joins() {
		t.Error("more is promised than there is")
	}
}

func FuzzJoin(f *testing.F) {
	f.Add([]byte("the bytes of an object in some parts"), uint8(7))
	f.Add(bytes.Repeat([]byte{0, 255, 3}, 1000), uint8(255))
	f.Add([]byte{}, uint8(0))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		for _, a := range []Algorithm{CRC32, CRC32C, CRC64NVME} {
			var parts []ChecksumPart
			for rest := data; len(rest) > 0; {
				n := min(len(rest), 1+int(size))
				parts, rest = append(parts, ChecksumPart{sum(a, rest[:n]), int64(n)}), rest[n:]
			}
			if got := a.Join(append(parts, ChecksumPart{Sum: sum(a, nil)})); !bytes.Equal(got, sum(a, data)) {
				t.Errorf("%s: %x, want %x", a, got, sum(a, data))
			}
		}
	})
}
