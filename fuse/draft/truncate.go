package draft

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/extent"
)

// Truncate makes the file so long: it loses what is behind, or gets zeros.
func (f *File) Truncate(length int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.newer != nil && length > 0 { // the length counts in what others have published
		if err := f.makeWay(context.Background()); err != nil {
			return err
		}
	}
	if err := f.awaitResizable(length); err != nil {
		return err
	}
	if length == f.size() && f.Cut == nil {
		if length == 0 {
			f.beginAnew()
		}
		return nil
	}
	return f.setLength(length)
}

// beginAnew notes that a program writes all of the file.
func (f *File) beginAnew() {
	f.endUpload()
	f.Anew, f.AnewAt, f.emptying = true, f.latest().Revision, emptying{began: time.Now()}
	f.whole, f.mapped, f.rewriting = true, false, &rewriting{}
}

// Extend gives the file zeros up to a length, if it is shorter. It takes nothing away, whatever others write meanwhile.
func (f *File) Extend(length int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.awaitResizable(length); err != nil || length <= f.size() {
		return err
	}
	return f.setLength(length)
}

// ShareCut is [File.Share] of a file that has lost a part of its published bytes. At a later time that would also cut off what others have
// written meanwhile. A file that has lost all of them waits for its new contents.
func (f *File) ShareCut(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Cut == nil || *f.Cut == 0 {
		return nil
	}
	if err := f.publish(ctx, "", shortening); !errors.Is(err, errReplaced) {
		return err
	}
	return nil
}

// awaitResizable returns when nothing is being published, and the appended bytes below a length have their place.
func (f *File) awaitResizable(length int64) error {
	for f.awaitTurn(); f.stage != removed && (f.Behind || f.doubt != nil || f.Tail != nil && length > *f.Tail || length > 0 && f.isReleased(length, noEnd)); f.awaitTurn() {
		if err := f.publish(context.Background(), "", placing); err != nil {
			return err
		}
	}
	if f.Tail != nil && length > *f.Tail {
		return f.moveTail()
	}
	return nil
}

// setLength changes nothing unless the journal has taken note.
func (f *File) setLength(length int64) error {
	was, now, behind := f.size(), time.Now(), f.newer != nil
	s := f.stateAs(f.info, f.changes)
	if length == 0 {
		s.Anew, s.AnewAt, s.Whole, s.Streamed = true, f.latest().Revision, true, nil
	}
	s.resize(length, was)
	s.reviewCut(f.info.Length, behind)
	if s.Time, s.Length = now, s.length(f.info.Length); s.Unsaved.IsZero() {
		s.Unsaved = now
	}
	if err := f.noteState(s); err != nil {
		return err
	}
	if length == 0 {
		f.beginAnew()
	}
	f.touch(now)
	f.upload.Change(min(length, was), noEnd)
	f.resize(length, was)
	f.countCut(was)
	f.catchUp()
	f.reviewCut(f.info.Length, f.newer != nil)
	f.given.have = f.given.have.Cut(length)
	f.sums.cut(length)
	f.sendAhead(length)
	f.showUpload()
	if behind || f.upload != nil { // those may have changed as well
		f.noteIfPossible()
	}
	if f.data != nil {
		_ = f.data.Truncate(length) // what stays is outside of the written ranges
	}
	return nil
}

// reviewCut follows a change of the length, over a version that is so long. behind says that there is a later version.
func (c *changes) reviewCut(length int64, behind bool) {
	switch {
	case c.Cut == nil:
	case *c.Cut >= length && !behind: // it takes only bytes that were written here
		c.Cut = nil
	case *c.Cut > 0:
		c.Anew = false
	}
}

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
