package object

import (
	"context"
	"io"
)

// mostPassed is how many bytes between two gaps' ranges are read and dropped to save a request.
const mostPassed = 128 << 10

// gap is a place in a written part whose bytes are still to be read from a source.
type gap struct {
	at int64 // in the part
	span
}

// leaveGap takes up to n bytes off a range, as a gap in the part that is being filled.
func (w *upload) leaveGap(s *span, n int64) error {
	room, err := w.extend(n)
	if err != nil {
		return err
	}
	w.gaps = append(w.gaps, gap{int64(len(w.part) - len(room)), s.take(int64(len(room)))})
	return nil
}

// closelyAfter says whether a range begins at the end of another one, or a little later.
func (s span) closelyAfter(before span) bool {
	between := s.off - (before.off + before.n)
	return s.from == before.from && between >= 0 && between <= mostPassed
}

// readGaps fills the gaps of a part.
func (u *UFS) readGaps(ctx context.Context, part []byte, gaps []gap) error {
	for len(gaps) > 0 {
		n := 1
		for n < len(gaps) && gaps[n].closelyAfter(gaps[n-1].span) {
			n++
		}
		if err := u.readClose(ctx, part, gaps[:n]); err != nil {
			return u.sourceFailed(gaps[0].from, err)
		}
		gaps = gaps[n:]
	}
	return nil
}

// readClose fills gaps whose ranges follow each other closely, with one request.
func (u *UFS) readClose(ctx context.Context, part []byte, gaps []gap) error {
	from, off, last := gaps[0].from, gaps[0].off, gaps[len(gaps)-1]
	body, err := u.openRange(ctx, from.name, from.pin.version(), off, last.off+last.n-off)
	if err != nil {
		return err
	}
	defer body.Close()
	for _, g := range gaps {
		if _, err = io.CopyN(io.Discard, body, g.off-off); err == nil {
			_, err = io.ReadFull(body, part[g.at:g.at+g.n])
		}
		if err != nil {
			return err
		}
		off = g.off + g.n
	}
	return nil
}
