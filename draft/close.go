package draft

import "context"

// Close ends an opening of the file. The last one frees what this host holds of it.
func (f *File) Close() {
	if f.files.close(f) {
		f.publishing.Lock()
		defer f.publishing.Unlock()
		f.free()
	}
}

// Release is Close for an opening that a program closed a while ago. It first publishes what is left, as [File.Publish] does, and then
// calls closing. If another program has the file open, what is left is its unfinished work: that waits, unless mapped pages were written.
func (f *File) Release(ctx context.Context, path string, closing func()) error {
	f.publishing.Lock()
	defer f.publishing.Unlock()
	err := f.publishLeft(ctx, path)
	closing()
	if f.files.close(f) {
		f.free()
	}
	return err
}

func (f *File) publishLeft(ctx context.Context, path string) error {
	if err := f.announce(ctx, false); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.openings() > 1 && !f.mapped {
		return nil
	}
	return f.publishLocked(ctx, path)
}

// Mapped notes that pages of a mapping were written, which no close of a program may follow.
func (f *File) Mapped() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mapped = f.dirty
}

// free is called with publishing held.
func (f *File) free() {
	f.announcing.Lock()
	defer f.announcing.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.IsOpen() {
		return // again, meanwhile
	}
	if u := f.endUpload(); u != nil {
		f.discard(u)
	}
	if f.Unannounced() { // the masters refused it
		f.removed = true
		f.announced()
	}
	data, length := f.data, f.length
	f.data, f.written = nil, nil
	f.sums.cut(0)
	f.rebase(f.info)
	f.noteIfPossible()
	if data != nil {
		f.files.closeData(f.number, data, length)
	}
}
