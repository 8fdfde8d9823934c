package client

import "hash/crc32"

// ChecksumPiece is how many bytes of a lent block one checksum covers. Pieces are counted from the start of the file.
const ChecksumPiece = 1 << 20

// Checksum is the crc32c of bytes that follow others, given theirs. That of no bytes is 0.
func Checksum(before uint32, p []byte) uint32 {
	return crc32.Update(before, crc32.MakeTable(crc32.Castagnoli), p)
}
