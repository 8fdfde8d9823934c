package draft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/internal/wire"
)

// WriteAt writes p at off, like [io.WriterAt].
func (f *File) WriteAt(p []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.store(p, &off, 0); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Append writes p at the end of the file, and says where that is here. Others may append meanwhile: then p will be behind their bytes.
// request, unless it is 0, tells a call that is repeated after the death of a process from a new one.
func (f *File) Append(p []byte, request uint64) (off int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if request != 0 && request == f.appended {
		return f.size() - int64(len(p)), nil
	}
	return f.store(p, nil, request)
}

// store writes all bytes of a call at an offset, or at the end if that is nil.
func (f *File) store(p []byte, at *int64, request uint64) (off int64, err error) {
	err = f.withRoom(at, int64(len(p)), func() error {
		if off = f.size(); at != nil {
			off = *at
		}
		return f.commit(p, entry{Written: &extent.Span{From: off, To: off + int64(len(p))}, Appended: at == nil, Request: request})
	})
	if err != nil {
		return 0, err
	}
	return off, nil
}

// withRoom calls write when n bytes may be written, see [File.awaitWritable]. If the folder is full, it makes room and does so once more.
func (f *File) withRoom(at *int64, n int64, write func() error) error {
	if err := f.makeRoom(); err != nil {
		return err
	}
	for spilled := false; ; spilled = true {
		if err := f.awaitWritable(at, n); err != nil {
			return err
		}
		if err := write(); spilled || !errors.Is(err, syscall.ENOSPC) || !f.maySpill() || f.spill() != nil {
			return err
		}
	}
}

// commit writes bytes to the data file, notes them in the journal, and only then makes them part of the file. If it fails, the file is as
// it was: bytes that it has overwritten are put back, and the others lie outside of the written ranges.
func (f *sendingFile) commit(p []byte, e entry) error {
	span := *e.Written
	before, err := f.data.copyOf(f.Written.Within(span.From, span.To))
	if err != nil {
		return err
	}
	e.File, e.Time = f.number, time.Now()
	if err = f.writeData(p, span.From); err == nil {
		err = f.files.journal.note(e)
	}
	if err != nil {
		f.sums.cut(span.From)
		if f.data.restore(before); f.transfer != nil { // it may have read the other bytes
			f.sendAhead(span.From)
		}
		return err
	}
	if e.Mapped {
		f.byMapping(span)
		f.rewriting = nil
	} else {
		f.byCall(span)
	}
	if e.Appended {
		f.appended = e.Request
	}
	f.touch(e.Time)
	f.write(span, f.size(), e.Appended)
	f.noteGiven(p, span.From)
	f.sendAhead(span.From)
	f.considerUpload()
	return nil
}

// awaitWritable returns when n bytes may be written at an offset, or at the end if that is nil. Bytes that are being published do not
// change, and those that were appended get their place first.
func (f *File) awaitWritable(at *int64, n int64) error {
	for {
		off := f.size()
		if at != nil {
			off = *at
		}
		inTail := at != nil && f.Tail != nil && off+n > *f.Tail
		switch {
		case f.turn != nil && (off < f.turn.frozen || inTail), at == nil && f.followers > 0:
			f.changed.Wait()
		case f.stage == removed && inTail:
			return f.moveTail()
		case f.stage == removed:
			return nil
		case inTail, off < f.SentTo, f.doubt != nil && off < f.doubt.UpTo, f.isReleased(off, off+n):
			if err := f.publish(context.Background(), "", placing); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

func (f *sendingFile) writeData(p []byte, off int64) error {
	if f.data == nil {
		f.data = f.files.newData(f.number, f.info.BlockSize)
	}
	if err := f.withdrawDigest(off, off+int64(len(p))); err != nil {
		return err
	}
	f.held += int64(len(p))
	f.upload.Change(off, off+int64(len(p)))
	if _, err := f.data.WriteAt(p, off); err != nil {
		f.sums.cut(off) // some of it may be written
		return err
	}
	f.sums.add(p, off)
	return nil
}

// touch is called before a change of the bytes.
func (f *localFile) touch(now time.Time) {
	if f.time, f.lastWrite = now, now; !f.Dirty {
		f.since = now
	}
	if f.Unsaved.IsZero() {
		f.Unsaved = now
	}
	f.raiseStatus(f.time)
}

// raiseStatus moves the status time, also if this host's clock is behind that of the last change.
func (f *localFile) raiseStatus(now time.Time) {
	last := f.info
	last.StampBytes(f.status)
	if f.status = now.Round(0); !f.status.After(last.Changed) {
		f.status = last.Changed.Add(time.Nanosecond)
	}
}

// SetTime sets when the file was changed last. It is false if the masters are to be told: nothing is kept from them.
func (f *sendingFile) SetTime(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.awaitTurn()
	f.time = t
	if !f.Dirty && f.stage != removed {
		return false
	}
	f.raiseStatus(time.Now())
	return f.note() == nil
}

// overwritten is what a data file had where a write goes, by offset.
type overwritten map[int64][]byte

// copyOf reads written ranges before they are written again.
func (d *dataFile) copyOf(spans extent.Spans) (overwritten, error) {
	if len(spans) == 0 {
		return nil, nil
	}
	before := make(overwritten, len(spans))
	for _, s := range spans {
		before[s.From] = make([]byte, s.To-s.From)
		if _, err := d.ReadAt(before[s.From], s.From); err != nil {
			return nil, err
		}
	}
	return before, nil
}

// restore undoes a write that has failed. That takes no room, unless the file system copies on write. If it fails too, so do all reads
// and publications of the draft.
func (d *dataFile) restore(before overwritten) {
	for off, was := range before {
		_, err := d.WriteAt(was, off)
		if err == nil {
			continue
		}
		now := make([]byte, len(was))
		if _, unread := d.ReadAt(now, off); unread != nil || !bytes.Equal(now, was) {
			d.mu.Lock()
			d.torn = fmt.Errorf("a write to the mount's temporary file has failed halfway, and cannot be undone: %v: %w", err, syscall.EIO)
			d.mu.Unlock()
		}
	}
}

// noRoom is the error of bytes that the workers have refused because their caches are full.
type noRoom struct{ error }

func (e noRoom) Unwrap() error { return e.error }

func isNoRoom(err error) bool {
	_, is := errors.AsType[noRoom](err)
	return is
}

// awaitRoom is for a patch that has failed with [noRoom]. It says whether another try may help.
func (f *sendingFile) awaitRoom(ctx context.Context, s *wire.RoomShortage) (again bool) {
	f.space.cache = f.measureCache(ctx)
	smaller, needed := f.beginPieces() || f.shrinkPieces(), f.unsent().Bytes()
	if f.upload.GoesThrough() {
		return true
	}
	if f.space.piece != 0 {
		needed = min(needed, f.space.piece)
	}
	if f.space.cache == 0 {
		return false
	}
	f.unlocked(func() { again = s.Await(ctx, f.files.fs, needed, smaller) })
	return again || s.Idle() && f.resortToPieces()
}

// workersReport is how long workers take to report to a new leader.
const workersReport = 5 * time.Second

// measureCache returns how many bytes of files all workers can hold. Without an answer that is none. It gives up the lock meanwhile.
func (f *sendingFile) measureCache(ctx context.Context) (cache int64) {
	f.unlocked(func() {
		for began := time.Now(); ; time.Sleep(wire.EvictPause) {
			workers, err := f.files.fs.Workers(ctx)
			if cache = f.files.fs.Capacity(workers); cache > 0 || err != nil || time.Since(began) > workersReport {
				return
			}
		}
	})
	return cache
}

// Yield publishes a file that another host is about to change, if its unpublished changes would erase that host's work. It declines to publish
// a half-written replacement for a timer.
func (f *File) Yield(ctx context.Context, d client.Demand) (declined bool, err error) {
	due := time.Now().Add(wire.YieldWithin)
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.stage != removed && !f.emptying.overtaken && f.precedes(d, f.info.Length) && !f.allIn(d.Applied) {
		if d.Timed && f.replaces(f.info) {
			return true, nil
		}
		if f.emptying.dueBy(due); f.turn == nil {
			if err = f.publish(ctx, "", placing); err != nil {
				f.emptying.dueBy(time.Now())
			}
			return false, err
		}
		f.changed.Wait()
	}
	return false, nil
}

// allIn says whether one of some patches has all changes.
func (f *sendingFile) allIn(patches []int64) bool {
	return f.doubt != nil && f.doubt.UpTo >= f.Written.End() && slices.Contains(patches, f.doubt.Bytes.ID)
}

// precedes says whether a demand means the changes of a version that is so long.
func (c *changes) precedes(d client.Demand, length int64) bool {
	if !c.Dirty || c.Behind || d.CutBelow == 0 && !d.Growth {
		return false
	}
	if c.Cut != nil {
		if c.Anew { // of two hosts that write a file anew, the later close wins
			return d.Growth || d.Emptied <= c.AnewAt
		}
		return *c.Cut < d.CutBelow
	}
	inPlace := c.Written
	if c.Tail != nil {
		inPlace = inPlace.Within(0, *c.Tail)
	}
	return d.Growth && max(c.Least, inPlace.End()) > length
}
