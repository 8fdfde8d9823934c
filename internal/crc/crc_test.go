package crc

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestJoinedChunksHaveTheChecksumOfTheirBytes(t *testing.T) {
	data := make([]byte, 5*Chunk)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for _, before := range []int{0, 1, Chunk} {
		for _, length := range []int{0, 1, Chunk - 1, Chunk, Chunk + 1, 4 * Chunk} {
			var sums []uint32
			for chunk := range slices.Chunk(data[before:][:length], Chunk) {
				sums = append(sums, Update(0, chunk))
			}
			if got, want := JoinChunks(Update(0, data[:before]), sums, int64(length)), Update(0, data[:before+length]); got != want {
				t.Errorf("%d bytes after %d: %08x, want %08x", length, before, got, want)
			}
		}
	}
}
