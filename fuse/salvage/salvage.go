// Package salvage reads append-only files that a crash may have torn, and that a disk may have damaged.
//
// Both leave bytes that are no record, so the bytes alone cannot tell which has happened. The writer therefore keeps a mark outside the
// records: how far it has promised them to be there. It moves the mark after those records, so the mark may lag, and is never ahead.
// A record that is missing before the mark is damage. One behind it is a torn tail, and nobody was told of it.
package salvage

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"iter"
)

const sector = 512

// Read returns the bytes of a file of a size. Those of a sector that cannot be read are all ones, which is damage like any other.
func Read(file io.ReaderAt, size int64) []byte {
	text := make([]byte, size)
	n, _ := file.ReadAt(text, 0)
	for at := int64(n) / sector * sector; int64(n) < size && at < size; at += sector {
		part := text[at:min(at+sector, size)]
		if got, _ := file.ReadAt(part, at); got < len(part) {
			copy(part, bytes.Repeat([]byte{0xff}, sector))
		}
	}
	return text
}

// Place is where a record was found.
type Place struct{ From, To int }

// Scan yields all intact records, also those behind damage. decode returns the record at the start of its argument with its size, or size 0.
func Scan[R any](text []byte, decode func([]byte) (R, int)) iter.Seq2[R, Place] {
	return func(yield func(R, Place) bool) {
		for at := 0; at < len(text); {
			r, size := decode(text[at:])
			if size == 0 {
				at++
				continue
			}
			if !yield(r, Place{at, at + size}) {
				return
			}
			at += size
		}
	}
}

// MarkSize is the length of a mark. It must lie within one sector, so that it is written whole.
const MarkSize = 8 + 4

// Mark encodes a position. Its checksum also covers the file's header.
func Mark(header []byte, position uint64) []byte {
	mark := binary.BigEndian.AppendUint64(make([]byte, 0, MarkSize), position)
	return binary.BigEndian.AppendUint32(mark, crc32.Update(crc32.ChecksumIEEE(header), crc32.IEEETable, mark))
}

// ReadMark is the inverse of [Mark]. If no mark was written, marked is false and intact is true.
func ReadMark(header, mark []byte) (position uint64, marked, intact bool) {
	if len(bytes.TrimLeft(mark, "\x00")) == 0 {
		return 0, false, true
	}
	if len(mark) != MarkSize || !bytes.Equal(mark, Mark(header, binary.BigEndian.Uint64(mark))) {
		return 0, false, false
	}
	return binary.BigEndian.Uint64(mark), true, true
}
