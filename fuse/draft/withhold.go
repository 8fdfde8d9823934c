package draft

import (
	"context"
	"errors"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// The source gets a file that is new, or is written anew, when its writer closes or syncs it. Earlier versions are withheld.
//
// The kernel reports the close of each copy of a descriptor, and says only afterwards, by a release, that none is left. By then the program
// may have written the marker that has to follow the file. So such a close keeps the file's place among the pending changes. The release
// lets the file go. Without one, the place is given up after closingFor.

const closingFor = time.Second

// FlushCopy is [File.Flush] for a descriptor that is likely to have other copies. The source gets the file after [File.Release].
func (f *File) FlushCopy(ctx context.Context, path string, last func() bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.publishWith(ctx, path, closing, closer{last: last, copied: true})
}

// withholding decides about the version that the present turn publishes.
func (f *File) withholding(why occasion) client.Withholding {
	switch {
	case f.Tail != nil, f.space.piece != 0, f.upload.GoesThrough(): // a log, or a file that is larger than the cache
		return client.NotWithheld
	case why >= placing:
		return client.WithheldOpen
	case f.turn.copied:
		return client.WithheldClosing
	}
	return client.NotWithheld
}

// noteWithholding records what the masters were asked for, and returns the event for a publication that is otherwise e.
func (f *File) noteWithholding(w client.Withholding, e event) event {
	if f.closedAt = (time.Time{}); w == client.WithheldClosing {
		f.closedAt = time.Now()
	}
	if w != client.NotWithheld {
		return publishedOpen
	}
	f.space.withheld = false
	return e
}

// finish tells the masters in a turn that no other version follows, or that none may.
func (f *File) finish(ctx context.Context, at string, w client.Withholding) error {
	f.turn.frozen = 0 // no bytes are on their way
	for f.changed.Broadcast(); f.withholdingSent; {
		f.changed.Wait()
	}
	if err := f.sendWithholding(ctx, at, w); err != nil && !errors.Is(err, syscall.EAGAIN) {
		return err
	}
	f.step(f.noteWithholding(w, publishedLast))
	return nil
}

// reopenIfDue gives up the place of a file that has stayed open after a close. It takes no turn: one may be waiting for the pending changes
// behind that place.
func (f *File) reopenIfDue(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	closed := f.closedAt
	if closed.IsZero() || time.Since(closed) < closingFor || f.withholdingSent || f.stage != unfinished {
		return nil
	}
	switch err := f.sendWithholding(ctx, f.info.Path, client.WithheldOpen); {
	case errors.Is(err, syscall.EAGAIN): // the next version may have the place
	case err != nil:
		return err
	case f.closedAt.Equal(closed):
		f.closedAt = time.Time{}
	}
	return nil
}

// sendWithholding changes the state of the published version. EAGAIN says that the version is gone.
func (f *File) sendWithholding(ctx context.Context, at string, w client.Withholding) (err error) {
	p := client.Publication{
		Path: at, Written: f.info, Over: client.OverThisFile, Replaces: f.info.ID, Default: f.files.opts.Type,
		Withholding: w, Unfinished: w == client.WithheldOpen,
	}
	f.withholdingSent = true
	mayQueue := f.made && f.foreign == 0 && f.info.Length <= client.MaxContent
	f.unlocked(func() {
		queued := false
		if mayQueue {
			_, queued, err = f.files.enqueue(ctx, p)
		}
		if !queued {
			_, err = f.files.fs.Publish(ctx, p)
		}
	})
	f.withholdingSent = false
	f.changed.Broadcast()
	return err
}
