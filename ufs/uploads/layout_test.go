package uploads

import "testing"

func TestPartsFollowEachOther(t *testing.T) {
	for _, l := range []Layout{{First: 8 << 20, Grows: true}, {First: 1 << 20, Grows: true}, {First: 64 << 20}} {
		var off int64
		for i := range MaxParts {
			size := l.Size(i)
			if l.Start(i) != off || l.IndexOf(off) != i || l.Count(off+size) != i+1 || l.SizeIn(off+1, i) != 1 || size > MaxPart {
				t.Fatalf("%+v: part %d of %d bytes begins at %d, want %d", l, i, size, l.Start(i), off)
			}
			off += size
		}
		if l.Count(off+1) <= MaxParts || l.Grows && off < 4<<40 {
			t.Errorf("%+v holds %d bytes, and one more in %d parts", l, off, l.Count(off+1))
		}
	}
}
