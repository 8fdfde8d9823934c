package draft

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/client"
)

// File is a file that is written, or was. Its methods are for any number of goroutines.
type File struct {
	files   *Files
	number  int64
	resumed bool // see [File.Resumed]

	publishing sync.Mutex // held before mu: one at a time
	announcing sync.Mutex // held before mu and after publishing, so that nobody waits for a long file to be sent

	unannounced atomic.Pointer[NewFile] // nil: the masters have heard of it; changed with mu held

	// Guarded by the lock of the set.
	published int64 // id of the version that others see
	opens     int

	mu         sync.RWMutex
	changed    *sync.Cond  // with the lock for writing: bytes were written or sent, or an upload has ended
	info       client.Info // of the published version
	removed    bool        // no path leads here any more
	unfinished bool        // the published version is the empty one that it was made with

	whole   bool         // nothing of what others wrote is in it
	opening sync.Mutex   // guards base, with mu held for reading
	base    *client.File // nil: not read yet
	based   int64        // bytes from the start on that are those of base where data has none
	data    *os.File     // what was written; nil: nothing
	written ranges       // of data
	sums    checksums    // of data
	length  int64
	time    time.Time // of the last change
	dirty   bool      // it is another than the published version
	mapped  bool      // by pages of a mapping, see [File.Mapped]
	sent    int64     // id that was to be published, if it is not known whether that was done; 0: none
	upload  *upload   // under way; nil: none
}

func newFile(x *Files, info client.Info) *File {
	f := &File{files: x, number: info.ID, published: info.ID, whole: info.Length == 0}
	f.changed = sync.NewCond(&f.mu)
	f.rebase(info)
	return f
}

// rebase makes the file be what a published version is.
func (f *File) rebase(info client.Info) {
	f.closeBase()
	f.info, f.length, f.based, f.time = info, info.Length, info.Length, info.Modified
	f.dirty, f.mapped, f.sent = false, false, 0
}

// reader reads the published version.
func (f *File) reader() *client.File {
	f.opening.Lock()
	defer f.opening.Unlock()
	if f.base == nil {
		f.base = f.files.fs.OpenChecked(f.info)
	}
	return f.base
}

func (f *File) closeBase() {
	f.opening.Lock()
	defer f.opening.Unlock()
	if f.base != nil {
		f.base.Close()
		f.base = nil
	}
}

// Number is by what programs know the file: the id of the first version that this mount saw.
func (f *File) Number() int64 { return f.number }

// Stat adds to what the masters say of the file, or what they said last, what they do not know yet.
func (f *File) Stat(info client.Info) client.Info {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.dirty || f.removed || info.Length != f.length { // or info is of a version before
		info.Length, info.Modified = f.length, f.time
	}
	return info
}

// Published is the version that others see.
func (f *File) Published() client.Info {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.info
}

// IsOpen says whether the file is open.
func (f *File) IsOpen() bool { return f.openings() > 0 }

func (f *File) openings() int {
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	return f.opens
}

// Info is the file as it is now.
func (f *File) Info() client.Info {
	f.mu.RLock()
	defer f.mu.RUnlock()
	info := f.info
	info.Length, info.Modified = f.length, f.time
	return info
}

// ReadAt reads into p from off, like [io.ReaderAt]: with what was written, whether it is published or not.
func (f *File) ReadAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.readAt(ctx, p, off)
}

func (f *File) readAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	end := min(f.length, off+int64(len(p)))
	for at := off; at < end; {
		to, here := f.written.next(at, end)
		part := p[at-off : to-off]
		switch {
		case here:
			_, err = f.checked().ReadAt(part, at)
		case at < f.based:
			part = part[:min(int64(len(part)), f.based-at)]
			_, err = f.reader().ReadAt(ctx, part, at)
			if errors.Is(err, io.EOF) {
				err = nil
			}
		default:
			clear(part)
		}
		if err != nil {
			return int(at - off), err
		}
		at += int64(len(part))
	}
	if n = int(max(0, end-off)); n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt writes p at off, like [io.WriterAt].
func (f *File) WriteAt(p []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.waitForRoom(); err != nil {
		return 0, err
	}
	if err := f.writeAt(p, off); err != nil {
		return 0, err
	}
	f.touch()
	if err := f.files.journal.note(entry{File: f.number, Written: &span{off, off + int64(len(p))}, Time: f.time}); err != nil {
		return 0, err
	}
	f.sendAhead(off)
	return len(p), nil
}

func (f *File) writeAt(p []byte, off int64) error {
	if f.data == nil {
		data, err := f.files.openData(f.number)
		if err != nil {
			return err
		}
		f.data = data
	}
	if _, err := f.data.WriteAt(p, off); err != nil {
		f.sums.cut(off) // some of it may be written
		return err
	}
	f.sums.add(p, off)
	f.written = f.written.add(off, off+int64(len(p)))
	f.length = max(f.length, off+int64(len(p)))
	return nil
}

// touch notes a change of the bytes. The masters know times in milliseconds.
func (f *File) touch() { f.dirty, f.time = true, time.Now().Truncate(time.Millisecond) }

// Truncate makes the file so long: it loses what is behind, or gets zeros.
func (f *File) Truncate(length int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if length == 0 {
		f.whole, f.mapped = true, false
	}
	if length == f.length && (length > 0 || f.info.Length == 0) {
		return nil
	}
	shorter := length < f.length
	if shorter {
		f.based = min(f.based, length)
		f.written = f.written.cut(length)
		f.sums.cut(length)
	}
	f.length = length
	f.touch()
	f.sendAhead(length)
	err := f.note()
	if shorter && f.data != nil {
		err = errors.Join(err, f.data.Truncate(length))
	}
	return err
}

// SetTime sets when the file was changed last. It is false if the masters are to be told: nothing is kept from them.
func (f *File) SetTime(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.time = t
	if !f.dirty && !f.removed && !f.Unannounced() {
		return false
	}
	return f.note() == nil
}

// Keep brings all of the file to this host, for a moment when others lose it: its path is about to be removed or replaced.
func (f *File) Keep(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	buf := make([]byte, min(f.based, piece))
	for at := int64(0); at < f.based; {
		to, here := f.written.next(at, f.based)
		if !here {
			to = min(to, at+int64(len(buf)))
			if n, err := f.readAt(ctx, buf[:to-at], at); int64(n) < to-at {
				return err
			}
			if err := f.writeAt(buf[:to-at], at); err != nil {
				return err
			}
		}
		at = to
	}
	return f.note()
}

// Removed notes that no path leads to the file any more: it is there for those who have it open.
func (f *File) Removed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removed = true
	f.noteIfPossible()
}
