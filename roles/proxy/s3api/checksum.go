package s3api

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"hash"
	"hash/crc32"
	"strings"

	"github.com/minio/crc64nvme"
)

// Algorithm is a kind of checksum, by its name in S3.
type Algorithm string

// The algorithms.
const (
	CRC32     Algorithm = "CRC32"
	CRC32C    Algorithm = "CRC32C"
	CRC64NVME Algorithm = "CRC64NVME"
	MD5       Algorithm = "MD5"
	SHA1      Algorithm = "SHA1"
	SHA256    Algorithm = "SHA256"
	SHA512    Algorithm = "SHA512"
)

// ChecksumHeaderPrefix begins the names of the headers that have a checksum.
const ChecksumHeaderPrefix = "x-amz-checksum-"

// ParseAlgorithm finds an algorithm by its name, in any case.
func ParseAlgorithm(name string) (a Algorithm, known bool) {
	a = Algorithm(strings.ToUpper(name))
	return a, a.New() != nil
}

// Header is the name of the header that has such a checksum.
func (a Algorithm) Header() string { return ChecksumHeaderPrefix + strings.ToLower(string(a)) }

// New begins a checksum; nil if there is no such algorithm.
func (a Algorithm) New() hash.Hash {
	switch a {
	case CRC32:
		return crc32.NewIEEE()
	case CRC32C:
		return crc32.New(crc32.MakeTable(crc32.Castagnoli))
	case CRC64NVME:
		return crc64nvme.New()
	case MD5:
		return md5.New()
	case SHA1:
		return sha1.New()
	case SHA256:
		return sha256.New()
	case SHA512:
		return sha512.New()
	}
	return nil
}

// ChecksumPart is the checksum of some bytes.
type ChecksumPart struct {
	Sum    []byte
	Length int64
}

// Composite is the checksum of the checksums of parts.
func (a Algorithm) Composite(parts []ChecksumPart) []byte {
	h := a.New()
	for _, p := range parts {
		h.Write(p.Sum)
	}
	return h.Sum(nil)
}

// crc is the arithmetic of polynomials modulo that of a CRC. As in the CRC, the highest bit is the coefficient of x^0.
type crc struct {
	polynomial uint64
	bytes      int
}

func (a Algorithm) crc() crc {
	switch a {
	case CRC32:
		return crc{crc32.IEEE, 4}
	case CRC32C:
		return crc{crc32.Castagnoli, 4}
	case CRC64NVME:
		return crc{crc64nvme.NVME, 8}
	}
	return crc{}
}

// Joins says whether [Algorithm.Join] is possible.
func (a Algorithm) Joins() bool { return a.crc() != crc{} }

// Join is the checksum of all bytes of the parts.
func (a Algorithm) Join(parts []ChecksumPart) []byte {
	c := a.crc()
	var whole, shift uint64
	for i, p := range parts {
		var sum uint64
		for _, b := range p.Sum {
			sum = sum<<8 | uint64(b)
		}
		if i == 0 || p.Length != parts[i-1].Length {
			shift = c.shift(p.Length)
		}
		whole = c.multiply(whole, shift) ^ sum
	}
	return binary.BigEndian.AppendUint64(nil, whole)[8-c.bytes:]
}

func (c crc) one() uint64 { return 1 << (8*c.bytes - 1) }

func (c crc) multiply(a, b uint64) (product uint64) {
	for bit := c.one(); bit != 0; bit >>= 1 {
		if a&bit != 0 {
			product ^= b
		}
		b = b>>1 ^ c.polynomial*(b&1)
	}
	return product
}

// shift is x^(8n): what a CRC is multiplied by when n bytes follow.
func (c crc) shift(n int64) uint64 {
	power := c.one()
	for square := c.one() >> 8; n > 0; n, square = n>>1, c.multiply(square, square) {
		if n&1 != 0 {
			power = c.multiply(power, square)
		}
	}
	return power
}
