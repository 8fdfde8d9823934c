package pagecache

import (
	"errors"
	"hash/crc32"
	"sync"
)

// Chunk is how many bytes of a cached file one checksum covers.
const Chunk = 64 << 10

// ErrDamaged says that a chunk does not have its checksum.
var ErrDamaged = errors.New("the bytes on the disk do not have their checksum")

// ReadVerified fills p from off on, in a file of size bytes, and compares each chunk that p touches with its CRC-32C in sums. It verifies
// the memory of p itself, so nothing that happens to the file afterwards changes the result. After an error p holds anything.
//
// The chunks at both ends are completed by the same system call, in memory from scratch, which serves nothing else. A read of less than
// a chunk always fills the page cache: its neighbors would each read the chunk from the disk again.
func (r *Reader) ReadVerified(p []byte, off, size int64, sums []uint32, scratch *sync.Pool) error {
	end, mode := off+int64(len(p)), r.mode
	before, after := off%Chunk, min((end+Chunk-1)/Chunk*Chunk, size)-end
	parts := [][]byte{p}
	if before+after > 0 {
		edges, _ := scratch.Get().(*[2 * Chunk]byte)
		if edges == nil {
			edges = new([2 * Chunk]byte)
		}
		defer scratch.Put(edges)
		parts = [][]byte{edges[:before], p, edges[Chunk:][:after]}
	}
	if len(p) < Chunk {
		mode = Fill
	}
	if _, err := r.readParts(parts, off-before, mode); err != nil {
		return err
	}
	if !haveSums(parts, sums) {
		return ErrDamaged
	}
	return nil
}

// haveSums reports whether the parts, one after the other, are chunks with these checksums. The last chunk may be short.
func haveSums(parts [][]byte, sums []uint32) bool {
	table := crc32.MakeTable(crc32.Castagnoli)
	var p []byte
	for _, want := range sums {
		var sum uint32
		for left := Chunk; left > 0 && len(p)+len(parts) > 0; {
			if len(p) == 0 {
				p, parts = parts[0], parts[1:]
			}
			n := min(left, len(p))
			sum, p, left = crc32.Update(sum, table, p[:n]), p[n:], left-n
		}
		if sum != want {
			return false
		}
	}
	return len(p) == 0 && len(skip(parts, 0)) == 0
}
