package extent

import (
	"encoding/binary"
	"errors"
)

// Encode gives a list in some ten bytes for each extent: its numbers as differences from those before. The format is stored.
func (l List) Encode() []byte {
	b, last := make([]byte, 0, 16*len(l)), Extent{}
	for _, e := range l {
		for _, n := range [...]int64{e.Offset - last.End(), e.Length, e.Source - last.Source, e.At} {
			b = binary.AppendVarint(b, n)
		}
		last = e
	}
	return b
}

// Decode is the inverse of [List.Encode].
func Decode(b []byte) (List, error) {
	l, last := make(List, 0, len(b)/8), Extent{}
	for len(b) > 0 {
		var n [4]int64
		for i := range n {
			size := 0
			if n[i], size = binary.Varint(b); size <= 0 {
				return nil, errors.New("a list of extents is cut off")
			}
			b = b[size:]
		}
		if last = (Extent{last.End() + n[0], n[1], last.Source + n[2], n[3]}); n[0] < 0 || last.Length <= 0 || last.At < 0 {
			return nil, errors.New("a list of extents is out of order")
		}
		l = append(l, last)
	}
	return l, nil
}
