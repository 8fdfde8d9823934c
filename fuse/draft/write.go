package draft

import (
	"context"
	"errors"
	"syscall"
	"time"

	"goosefs/internal/extent"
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
func (f *File) commit(p []byte, e entry) error {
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

func (f *File) writeData(p []byte, off int64) error {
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
func (f *File) touch(now time.Time) {
	if f.time, f.lastWrite = now, now; !f.Dirty {
		f.since = now
	}
	if f.Unsaved.IsZero() {
		f.Unsaved = now
	}
	f.raiseStatus(f.time)
}

// raiseStatus moves the status time, also if this host's clock is behind that of the last change.
func (f *File) raiseStatus(now time.Time) {
	last := f.info
	last.StampBytes(f.status)
	if f.status = now.Round(0); !f.status.After(last.Changed) {
		f.status = last.Changed.Add(time.Nanosecond)
	}
}

// SetTime sets when the file was changed last. It is false if the masters are to be told: nothing is kept from them.
func (f *File) SetTime(t time.Time) bool {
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
