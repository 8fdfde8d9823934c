package extent

import (
	"math/rand/v2"
	"slices"
	"testing"
)

const size = 200

type origin struct{ source, at int64 }

// origins says of each byte where it comes from.
func origins(l List) (all [size]origin) {
	for _, e := range l {
		for i := range e.Length {
			all[e.Offset+i] = origin{e.Source, e.At + i}
		}
	}
	return all
}

// Random patches and cuts give each byte the origin that a plain array gives it, also after a rebase and after encoding.
func TestListIsLikeAnArray(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	l := Whole(1, size)
	want, before := origins(l), l
	for id := int64(2); id < 2000; id++ {
		from := random.Int64N(size)
		patch := Extent{from, 1 + random.Int64N(min(20, size-from)), id, random.Int64N(5)}
		if random.IntN(30) == 0 {
			l = l.Within(0, from)
			clear(want[from:])
		}
		l = l.With(List{patch})
		for i := range patch.Length {
			want[from+i] = origin{id, patch.At + i}
		}
		if decoded, err := Decode(l.Encode()); origins(l) != want || err != nil || !slices.Equal(decoded, l) {
			t.Fatalf("after %+v: %v, decoded %v, %v", patch, l, decoded, err)
		}
		old := origins(before)
		for i, got := range origins(l.Rebased(before, -1)) {
			if shared := want[i] == old[i] && want[i].source != 0; shared && got != (origin{-1, int64(i)}) || !shared && got != want[i] {
				t.Fatalf("byte %d of %v, rebased on %v, comes from %v", i, l, before, got)
			}
		}
		if random.IntN(5) == 0 {
			before = l
		}
	}
}

func TestDecodeRefusesDamage(t *testing.T) {
	for _, b := range [][]byte{Whole(1, 5).Encode()[:3], List{{5, 5, 1, 0}, {7, 1, 2, 0}}.Encode()} {
		if l, err := Decode(b); err == nil {
			t.Errorf("%x is taken for %v", b, l)
		}
	}
}

func TestCrowded(t *testing.T) {
	spaced := func(n int, step int64) (l List) {
		for i := range int64(n) {
			l = append(l, Extent{i * step, 10, i + 1, 0})
		}
		return l
	}
	for _, c := range []struct {
		list List
		want int64
	}{
		{spaced(shortList-1, 10), 0},
		{spaced(shortList, 10), shortList / 2 * 10},
		{spaced(longList-1, 1<<20), 0},
		{spaced(longList, 1<<20), (longExcess-1)<<20 + 10},
	} {
		if from, to := c.list.Crowded(); to-from != c.want {
			t.Errorf("of %d extents %d to %d are to be written anew, want %d bytes", len(c.list), from, to, c.want)
		}
	}
}

func TestSpans(t *testing.T) {
	r := Spans{}.Add(20, 30).Add(0, 5).Add(40, 41).Add(5, 8).Add(10, 12).Add(43, 50)
	if want := (Spans{{0, 8}, {10, 12}, {20, 30}, {40, 41}, {43, 50}}); !slices.Equal(r, want) || !slices.Equal(SpansOf(r.Bounds()), want) || !r.Valid() {
		t.Fatalf("the spans are %v", r)
	}
	for n, want := range map[int]Spans{1: {{0, 50}}, 3: {{0, 12}, {20, 30}, {40, 50}}, 4: {{0, 12}, {20, 30}, {40, 41}, {43, 50}}, 5: r} {
		if got := r.Joined(n); !slices.Equal(got, want) {
			t.Errorf("joined to %d: %v", n, got)
		}
	}
	if wide, common := r.Widened(8), r.Common(Spans{{5, 11}, {25, 42}}); !slices.Equal(wide, Spans{{0, 32}, {40, 56}}) ||
		!slices.Equal(common, Spans{{5, 8}, {10, 11}, {25, 30}, {40, 41}}) {
		t.Errorf("widened: %v; in common: %v", wide, common)
	}
	if to, in := r.Next(12, 100); to != 20 || in || r.Within(7, 25).Bytes() != 8 || r.Cut(25).End() != 25 || (Spans{{3, 3}}).Valid() {
		t.Errorf("next: %d, %t; spans %v", to, in, r)
	}
}

func TestSpansAgreeWithASetOfBytes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	var r Spans
	var has [60]bool
	for step := range 2000 {
		from, add := random.Int64N(50), random.IntN(2) == 0
		to := from + random.Int64N(10)
		if add {
			r = r.Add(from, to)
		} else {
			r = r.Without(from, to)
		}
		for at := from; at < to; at++ {
			has[at] = add
		}
		from, to = random.Int64N(60), random.Int64N(61)
		var want Spans
		for at := from; at < to; at++ {
			if has[at] {
				want = want.Add(at, at+1)
			}
		}
		if got := r.Within(from, to); !r.Valid() || !slices.Equal(got, want) {
			t.Fatalf("step %d: %v has %v from %d to %d, want %v", step, r, got, from, to, want)
		}
	}
}
