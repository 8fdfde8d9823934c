// Package crc has the checksum that follows a file's bytes from their writer to the bucket, and joins the CRCs of parts.
//
// Each chunk of a file gets one CRC-32C, where its bytes first arrive. The cache stores that, reads are verified by it, and the checksum of
// a request to a bucket is joined from those of its chunks.
package crc

import (
	"hash/crc32"
	"iter"
)

// Chunk is how many bytes of a file one checksum covers. Chunks are counted from the start of the file.
const Chunk = 64 << 10

// Update returns the CRC-32C of bytes that follow others, given theirs. That of no bytes is 0.
func Update(before uint32, p []byte) uint32 {
	return crc32.Update(before, crc32.MakeTable(crc32.Castagnoli), p)
}

// JoinChunks returns the CRC-32C of length bytes that follow others, given theirs and that of each chunk. Only the last chunk may be short.
func JoinChunks(before uint32, sums []uint32, length int64) uint32 {
	return uint32(Polynomial{crc32.Castagnoli, crc32.Size}.Join(func(yield func(uint64, int64) bool) {
		more := yield(uint64(before), 0)
		for i := 0; more && i < len(sums); i++ {
			more = yield(uint64(sums[i]), min(Chunk, length-int64(i)*Chunk))
		}
	}))
}

// Polynomial defines a CRC, and the arithmetic modulo itself. As in package crc32, the highest bit is the coefficient of x^0.
type Polynomial struct {
	Bits uint64
	Size int // bytes of a checksum
}

// Join returns the CRC of some parts that follow each other, given the CRC and the length of each.
func (p Polynomial) Join(parts iter.Seq2[uint64, int64]) (whole uint64) {
	shift, shifted := p.one(), int64(0)
	for sum, length := range parts {
		if length != shifted {
			shift, shifted = p.shift(length), length
		}
		whole = p.multiply(whole, shift) ^ sum
	}
	return whole
}

func (p Polynomial) one() uint64 { return 1 << (8*p.Size - 1) }

func (p Polynomial) multiply(a, b uint64) (product uint64) {
	for bit := p.one(); bit != 0; bit >>= 1 {
		if a&bit != 0 {
			product ^= b
		}
		b = b>>1 ^ p.Bits*(b&1)
	}
	return product
}

// shift returns x^(8n): what a CRC is multiplied by when n bytes follow.
func (p Polynomial) shift(n int64) uint64 {
	power := p.one()
	for square := p.one() >> 8; n > 0; n, square = n>>1, p.multiply(square, square) {
		if n&1 != 0 {
			power = p.multiply(power, square)
		}
	}
	return power
}
