package object

import "testing"

func TestCut(t *testing.T) {
	l := layout{shortest: 5, longest: 64}
	for _, test := range []struct{ filled, n, topUp, copied int64 }{
		{0, 4, 0, 0}, {0, 5, 0, 5}, {0, 64, 0, 64}, {0, 65, 0, 60}, {0, 69, 0, 64}, {0, 1000, 0, 64},
		{1, 8, 0, 0}, {1, 9, 4, 5}, {5, 5, 0, 5}, {7, 4, 0, 0}, {7, 20, 0, 20},
	} {
		if topUp, copied := l.cut(test.filled, test.n); topUp != test.topUp || copied != test.copied {
			t.Errorf("%+v: tops up %d, copies %d", test, topUp, copied)
		}
	}
	if _, copied := (layout{shortest: 5, longest: 4}).cut(0, 100); copied != 0 {
		t.Errorf("copies %d bytes, where the store copies less than a part", copied)
	}
}

// Long ranges are copied whole, in parts that a store takes.
func TestLayoutOfLongRanges(t *testing.T) {
	for _, test := range []struct {
		partSize, n int64
		most        int
	}{{8 << 20, 20 << 20, 1}, {8 << 20, 20<<30 + 1, 321}, {5 << 20, 1 << 40, 10_000}, {5 << 20, 4 << 40, 10_000}, {8 << 20, 5 << 40, 10_000}, {1 << 30, 9 << 40, 10_000}} {
		count := 0
		for left := test.n; left > 0; count++ {
			_, copied := layoutOf(test.partSize, count, 5<<30).cut(0, left)
			if copied < 5<<20 || copied > 5<<30 || count == test.most {
				t.Fatalf("%+v: part %d has %d bytes", test, count+1, copied)
			}
			left -= copied
		}
	}
}

func TestShortestPartsHoldTerabytes(t *testing.T) {
	var size int64
	for count := range 10_000 {
		size += layoutOf(8<<20, count, 5<<30).shortest
	}
	if size < 4800<<30 {
		t.Errorf("10,000 parts hold %d GiB", size>>30)
	}
}
