package draft

import (
	"context"
	"io"
)

// Appended bytes get their place when they are published, behind those of other hosts. A program that follows the file, such as tail -f,
// must not read them earlier: it would get some lines twice, and miss others.

// ReadPlaced is [File.ReadAt] for a program that only reads. Appended bytes that it would get are published first.
func (f *File) ReadPlaced(ctx context.Context, p []byte, off int64) (int, error) {
	if length := f.Info().Length; !f.WorthPlacing(off + int64(len(p))) {
		n, err := f.ReadAt(ctx, p[:max(0, min(int64(len(p)), length-off))], off) // without what is appended meanwhile
		if err == nil && n < len(p) {
			err = io.EOF
		}
		return n, err
	}
	f.mu.Lock()
	f.followers++
	_ = f.publish(ctx, "", placing) // the writer hears of that when it syncs or closes
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.followers--
		f.changed.Broadcast()
	}()
	return f.ReadAt(ctx, p, off)
}

// WorthPlacing says whether a [File.ReadPlaced] that ends at an offset waits for a publication.
func (f *File) WorthPlacing(end int64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	unplaced := f.Behind || f.Tail != nil && end > *f.Tail
	return unplaced && f.isLog()
}
