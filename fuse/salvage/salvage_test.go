package salvage

import (
	"bytes"
	"syscall"
	"testing"
)

// badSector is a file of the letter x, whose second sector cannot be read.
type badSector struct{}

func (badSector) ReadAt(p []byte, off int64) (int, error) {
	for i := range p {
		if (off+int64(i))/sector == 1 {
			return i, syscall.EIO
		}
		p[i] = 'x'
	}
	return len(p), nil
}

func TestReadGoesOnBehindABadSector(t *testing.T) {
	want := bytes.Repeat([]byte("x"), 3*sector+5)
	copy(want[sector:], bytes.Repeat([]byte{0xff}, sector))
	if got := Read(badSector{}, int64(len(want))); !bytes.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestMarkCoversItsHeader(t *testing.T) {
	mark := Mark([]byte("header"), 7)
	if position, marked, intact := ReadMark([]byte("header"), mark); position != 7 || !marked || !intact {
		t.Errorf("got %d, %t, %t", position, marked, intact)
	}
	for header, mark := range map[string][]byte{"other": mark, "header": mark[:9]} {
		if _, _, intact := ReadMark([]byte(header), mark); intact {
			t.Errorf("%x is a mark of %q", mark, header)
		}
	}
}
