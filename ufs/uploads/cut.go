package uploads

import "goosefs/internal/extent"

// Cut returns the ranges of the parts of a file, by their indexes.
//
// stored are the ranges that the store has, in order, each within one object. It can copy a part that lies within one of them. So if the
// layout allows that, the parts end where those ranges do, and no more is sent around a change than a part has to have.
func (l Layout) Cut(length int64, stored []extent.Span) (parts []extent.Span) {
	if l.Grows || l.Shortest == 0 || l.LongestCopy < 2*l.Shortest {
		for i := range l.Count(length) {
			parts = append(parts, extent.Span{From: l.Start(i), To: l.Start(i) + l.SizeIn(length, i)})
		}
		return parts
	}
	var at int64
	for _, s := range stored {
		if s.From > at {
			s.From = max(s.From, at+l.Shortest)
		}
		if s.To-s.From >= l.Shortest {
			parts = l.appendSent(parts, at, s.From)
			parts, at = appendEqual(parts, s, (s.To-s.From-1)/l.LongestCopy+1), s.To
		}
	}
	for ; at < length; at += l.First {
		parts = append(parts, extent.Span{From: at, To: min(at+l.First, length)})
	}
	return parts
}

// appendSent appends the parts of a range that other parts follow. Its last one takes a rest that would be too short.
func (l Layout) appendSent(parts []extent.Span, from, to int64) []extent.Span {
	for from < to {
		end := from + l.First
		if to-end < l.Shortest {
			end = to
		}
		parts, from = append(parts, extent.Span{From: from, To: end}), end
	}
	return parts
}

// appendEqual appends a range as n parts of about one size.
func appendEqual(parts []extent.Span, s extent.Span, n int64) []extent.Span {
	for ; n > 0; n-- {
		end := s.From + (s.To-s.From)/n
		parts, s.From = append(parts, extent.Span{From: s.From, To: end}), end
	}
	return parts
}
