package draft

import (
	"errors"
	"slices"
	"syscall"

	"goosefs/internal/extent"
)

// moveTail has a removed file use its last version. The bytes that were appended here go behind that, as if they had been published.
// Without room for them nothing changes. If the disk fails or the process dies meanwhile they are lost, and never in a wrong place.
//
// A file does not become shorter this way: a mount needs its name to tell the kernel of that.
func (f *File) moveTail() error {
	if f.stage != removed || f.newer == nil || f.turn != nil || f.doubt != nil {
		return nil
	}
	last, all := *f.newer, f.changes
	if all.Behind {
		all = all.rest(all.SentTo)
	}
	if all.Tail == nil {
		return nil
	}
	tail, below := all.splitTail()
	by := below.length(last.Length) - tail.From
	if by < 0 {
		return nil
	}
	moved := all.Written.Within(tail.From, noEnd)
	for _, s := range moved {
		if err := f.data.allocate(s.From+by, s.To+by); errors.Is(err, syscall.ENOSPC) {
			return err
		}
	}
	if err := f.noteAs(last, below); err != nil { // the next process must not look for bytes that are on their way
		return err
	}
	f.changes, f.newer = below, nil
	f.adopt(last, true)
	if err := f.shift(moved, by); err != nil {
		f.cuts++
		return err
	}
	for _, s := range moved {
		f.Written = f.Written.Add(s.From+by, s.To+by)
	}
	f.Least = tail.To + by
	return f.note()
}

// splitTail gives the range of the appended bytes, and the changes without them.
func (c changes) splitTail() (tail extent.Span, below changes) {
	tail = extent.Span{From: *c.Tail, To: max(*c.Tail, c.Least, c.Written.End())}
	c.Written, c.Tail, c.Records, c.Least = c.Written.Within(0, tail.From), nil, nil, min(c.Least, tail.From)
	return tail, c
}

// shift moves ranges of the data file up, the last byte first.
func (f *File) shift(spans extent.Spans, by int64) error {
	buf := make([]byte, min(spans.Bytes(), piece))
	for _, s := range slices.Backward(spans) {
		for to := s.To; to > s.From; to -= piece {
			from := max(s.From, to-piece)
			if _, err := f.checked().ReadAt(buf[:to-from], from); err != nil {
				return err
			}
			if err := f.writeData(buf[:to-from], from+by); err != nil {
				return err
			}
		}
	}
	return nil
}
