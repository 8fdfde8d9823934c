package uploads

import (
	"math/rand/v2"
	"slices"
	"testing"

	"goosefs/internal/extent"
)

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

func sentBytes(parts, stored []extent.Span) (sent int64) {
	for _, p := range parts {
		if !slices.ContainsFunc(stored, func(s extent.Span) bool { return s.From <= p.From && p.To <= s.To }) {
			sent += p.To - p.From
		}
	}
	return sent
}

func TestCutSendsLittleAroundAChange(t *testing.T) {
	const mib = 1 << 20
	l := Layout{First: 8 * mib, Shortest: 5 * mib, LongestCopy: 64 * mib}
	for name, c := range map[string]struct {
		length int64
		stored []extent.Span
		parts  int
		sent   int64
	}{
		"new":      {20 * mib, nil, 3, 20 * mib},
		"appended": {123*mib + 5, []extent.Span{{To: 123 * mib}}, 3, 5},
		"changed":  {20 * mib, []extent.Span{{To: 8 * mib}, {From: 8*mib + 100, To: 20 * mib}}, 3, 5 * mib},
		"header":   {100 * mib, []extent.Span{{From: 100, To: 100 * mib}}, 3, 5 * mib},
		"short":    {4*mib + 5, []extent.Span{{To: 4 * mib}}, 1, 4*mib + 5},
	} {
		if parts := l.Cut(c.length, c.stored); len(parts) != c.parts || sentBytes(parts, c.stored) != c.sent {
			t.Errorf("%s: %v sends %d bytes, want %d parts and %d bytes", name, parts, sentBytes(parts, c.stored), c.parts, c.sent)
		}
	}
}

func TestCutCoversTheFile(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		l := Layout{First: 8, Shortest: r.Int64N(9), LongestCopy: r.Int64N(70)}
		var stored []extent.Span
		var length int64
		for range r.IntN(6) {
			from := length + r.Int64N(2)*r.Int64N(30)
			length = from + 1 + r.Int64N(150)
			stored = append(stored, extent.Span{From: from, To: length})
		}
		length += r.Int64N(2) * r.Int64N(30)
		var at int64
		for _, p := range l.Cut(max(length, 1), stored) {
			if size := p.To - p.From; p.From != at || size <= 0 || size < l.Shortest && p.To < length || size > max(l.LongestCopy, l.First+l.Shortest) {
				t.Fatalf("%+v cuts %d bytes with %v at %v", l, length, stored, p)
			}
			at = p.To
		}
		if at != max(length, 1) {
			t.Fatalf("%+v cuts %d of %d bytes with %v", l, at, length, stored)
		}
	}
}
