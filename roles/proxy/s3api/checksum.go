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

	"goosefs/internal/crc"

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

// polynomial returns that of an algorithm, or the zero value if it is no CRC.
func (a Algorithm) polynomial() crc.Polynomial {
	switch a {
	case CRC32:
		return crc.Polynomial{Bits: crc32.IEEE, Size: crc32.Size}
	case CRC32C:
		return crc.Polynomial{Bits: crc32.Castagnoli, Size: crc32.Size}
	case CRC64NVME:
		return crc.Polynomial{Bits: crc64nvme.NVME, Size: crc64nvme.Size}
	}
	return crc.Polynomial{}
}

// Joins says whether [Algorithm.Join] is possible.
func (a Algorithm) Joins() bool { return a.polynomial().Size > 0 }

// Join is the checksum of all bytes of the parts.
func (a Algorithm) Join(parts []ChecksumPart) []byte {
	whole := a.polynomial().Join(func(yield func(uint64, int64) bool) {
		for _, p := range parts {
			var sum uint64
			for _, b := range p.Sum {
				sum = sum<<8 | uint64(b)
			}
			if !yield(sum, p.Length) {
				return
			}
		}
	})
	return binary.BigEndian.AppendUint64(nil, whole)[8-a.polynomial().Size:]
}
