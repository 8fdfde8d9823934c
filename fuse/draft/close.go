package draft

import "context"

// Close ends an opening of the file. The last one frees what this host holds of it.
func (f *File) Close() {
	if f.files.close(f) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.free(nil)
	}
}

// Release is Close for an opening that a program closed a while ago. It first publishes what is left, as [File.Publish] does, and then
// calls closing. If another program has the file open, what is left is its unfinished work: that waits, unless mapped pages were written.
func (f *File) Release(ctx context.Context, path string, closing func()) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.publishLeft(ctx, path)
	closing()
	if f.files.close(f) {
		f.free(err)
	}
	return err
}

func (f *File) publishLeft(ctx context.Context, path string) error {
	f.awaitTurn()
	if closed := !f.closedAt.IsZero() && !f.Dirty && f.size() > 0; f.openings() > 1 && !f.mapped && !closed {
		return nil
	}
	if err := f.publish(ctx, path, closing); f.Dirty {
		return err
	}
	return nil // the masters have it, and say so if the under file system does not take it
}

// Mapped notes that pages of a mapping were written, which no close of a program may follow.
func (f *File) Mapped() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mapped = f.Dirty
}

// free drops what is not published, unless the file has been opened again. cause is why, if that is known.
func (f *File) free(cause error) {
	if f.awaitTurn(); f.IsOpen() {
		return
	}
	defer f.takeTurn(false)()
	if f.endTransfer(nil); f.IsOpen() {
		return
	}
	f.reportDrop(cause)
	refused := f.refusal() != nil && f.info.ID == f.number // the masters have never had it
	switch {
	case f.stage == removed: // no version has what was written, and programs may still read it
		return
	case refused:
		f.step(lostName)
		f.forgetRefusal()
	}
	f.dropChanges()
	f.noteIfPossible()
}

func (f *File) dropChanges() {
	f.endUpload()
	data := f.data
	f.changes, f.rewriting, f.doubt, f.time = changes{}, nil, nil, f.info.Modified
	f.data, f.held, f.space, f.sent, f.mapped, f.dropped = nil, 0, space{}, 0, false, false
	f.mappable.Store(false)
	f.given.keep(nil)
	f.sums.cut(0)
	f.useVersion(f.info) // which ends its reading
	if data != nil {
		data.Close()
	}
}

// forgotten frees all that is left of a file.
func (f *File) forgotten() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.awaitTurn()
	f.dropChanges()
}
