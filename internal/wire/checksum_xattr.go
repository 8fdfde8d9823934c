package wire

// The extended attributes in which masters show the checksum that a file's writer sent.
const (
	ChecksumTypeXattr  = "CrcType"  // one byte: a ChecksumTypeProto
	ChecksumValueXattr = "CrcValue" // four bytes, big-endian
)
