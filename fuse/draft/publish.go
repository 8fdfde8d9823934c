package draft

import (
	"cmp"
	"context"
	"errors"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// turn is a call to the cluster that changes a file, with all that it needs. One runs at a time, without the file's lock.
type turn struct {
	frozen int64 // nothing is written below this offset meanwhile
	closer
}

// closer is what is known of the descriptor that a program closes.
type closer struct {
	last   func() bool // see [File.Flush]; nil: it is the last one
	copied bool        // see [File.FlushCopy]
}

func (f *sendingFile) awaitTurn() {
	for f.turn != nil {
		f.changed.Wait()
	}
}

// takeTurn begins a turn, during which the file does not change or, with growing, only gets longer. done ends it.
func (f *File) takeTurn(growing bool) (done func()) {
	f.awaitTurn()
	if f.turn = (&turn{frozen: noEnd}); growing {
		f.turn.frozen = f.size()
	}
	f.showUpload()
	return func() {
		f.turn = nil
		f.catchUp()
		f.showUpload()
		f.changed.Broadcast()
	}
}

// unlocked runs do without the file's lock.
func (f *sendingFile) unlocked(do func()) {
	f.mu.Unlock()
	defer f.mu.Lock()
	do()
}

// occasion is why a file is published.
type occasion uint8

const (
	closing    occasion = iota // a program closes it
	syncing                    // a program wants it durable, and keeps it open
	placing                    // the mount needs that before it can go on: no program waits for the under file system
	shortening                 // a program has cut off published bytes. This and timed replace no other file, see patch.go
	timed                      // it has been appended to for a while, and programs go on with that meanwhile
)

// Publish makes what was written part of the file, for all to see, and has the under file system get it. If nothing was, it does nothing.
// path is where the file is now, or empty if that is not known.
//
// What others have written meanwhile stays, unless it is overwritten or cut off. If the file is gone because its under file system has
// changed, one that was written as a whole replaces what is at its path, and any other fails with ESTALE.
func (f *File) Publish(ctx context.Context, path string) error {
	return f.publishAt(ctx, path, closing)
}

// Flush is [File.Publish] for the close of a descriptor that may have copies. last says whether none is left. It is seldom asked.
func (f *File) Flush(ctx context.Context, path string, last func() bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.publishWith(ctx, path, closing, closer{last: last})
}

// Sync is [File.Publish] of a file that stays open.
func (f *File) Sync(ctx context.Context, path string) error { return f.publishAt(ctx, path, syncing) }

// Share is [File.Publish] for others that are about to use the file, such as the next holder of a lock. It does not wait for the under
// file system.
func (f *File) Share(ctx context.Context, path string) error { return f.publishAt(ctx, path, placing) }

func (f *File) publishAt(ctx context.Context, path string, why occasion) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.publish(ctx, path, why)
}

// publish is called with the lock held, and gives it up meanwhile.
func (f *File) publish(ctx context.Context, path string, why occasion) error {
	return f.publishWith(ctx, path, why, closer{})
}

func (f *File) publishWith(ctx context.Context, path string, why occasion, by closer) (err error) {
	defer func() { f.reportPublication(path, why, err) }()
	done := f.takeTurn(why == timed)
	was := f.info.ID
	f.turn.closer = by
	err = f.underLock(ctx, func(ctx context.Context) error { return f.publishInTurn(ctx, path, why) })
	if done(); err == nil && why <= syncing {
		err = f.loss()
	}
	if tell := f.files.published; tell != nil && f.info.ID != was {
		f.unlocked(func() { tell(f) })
	}
	if at := f.info.Path; err == nil && why <= syncing && f.stored() && f.stage != removed && f.lacksCopy.Swap(false) {
		if f.unlocked(func() { err = f.files.fs.AwaitStored(ctx, at) }); err != nil {
			f.lacksCopy.Store(true)
		}
	}
	return err
}

// loss says why some writes were dropped since the file was opened.
func (f *File) loss() error {
	if f.dropped {
		return errUnclear
	}
	return f.refusal()
}

func (f *File) publishInTurn(ctx context.Context, path string, why occasion) error {
	closedBefore := f.closedAt
	dirty := f.Dirty || f.doubt != nil
	if dirty && f.stage != removed {
		queued, err := f.enqueueContent(ctx, path, why)
		if !queued && err == nil {
			err = f.patch(ctx, path, why)
		}
		if errors.Is(err, errReplaced) && why < shortening {
			err = f.publishWhole(ctx, path)
		}
		if err != nil {
			return err
		}
	}
	if why == closing {
		if err := f.cutRival(ctx); err != nil {
			return err
		}
	}
	placed := f.closedAt.After(closedBefore) // by this turn
	if f.stage == unfinished && (why == closing && !placed || why == syncing && !dirty) {
		return f.finish(ctx, cmp.Or(path, f.info.Path), f.withholding(why))
	}
	return nil
}

// settle makes the file be a version that has all changes below an offset.
func (f *File) settle(info client.Info, upTo int64, foreign bool) {
	defer f.countCut(f.size())
	emptied := f.Anew && info.Length == 0
	f.endUpload()
	f.rewritten(info, upTo)
	f.changes, f.sent, f.since = f.rest(upTo), 0, time.Now()
	f.mapped = f.mapped && f.Dirty
	f.adopt(info, foreign)
	if emptied { // a shell closes the file of "> FILE" once before the command writes it
		f.Anew, f.AnewAt = true, info.Revision
	}
	if f.note() == nil {
		f.dropData(upTo)
	}
}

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

// Queue is a mount's queue of changes, as far as files need it. Every call to the masters comes behind what it has taken, so a file need
// not know whether they have that yet.
type Queue interface {
	// Publish is [client.FS.Publish] without a call, if it reports that it has taken the publication. With an error that may still happen.
	// It reserves the id of new content itself.
	Publish(context.Context, client.Publication) (info client.Info, taken bool, err error)
	// Failure returns why the masters have refused a change that made or wrote a file, if they have. Forget ends that.
	Failure(number int64) error
	Forget(number int64)
}

func (x *Files) enqueue(ctx context.Context, p client.Publication) (client.Info, bool, error) {
	if x.opts.Queue == nil {
		return client.Info{}, false, nil
	}
	return x.opts.Queue.Publish(ctx, p)
}

// refusal returns why the masters lack the file as its programs have seen it, or nil.
func (f *File) refusal() error {
	if f.files.opts.Queue == nil {
		return nil
	}
	return f.files.opts.Queue.Failure(f.number)
}

// forgetRefusal is called when no program is left to hear of it.
func (f *File) forgetRefusal() {
	if f.files.opts.Queue != nil {
		f.files.opts.Queue.Forget(f.number)
	}
}

// queueable reports whether the changes are all bytes of a small file that this mount has made. Appended ones are not: if they were sent
// again after a doubt, they would come twice.
func (f *File) queueable(why occasion) bool {
	return f.files.opts.Queue != nil && f.made && f.Lease == 0 && f.foreign == 0 && f.info.Length == 0 && why <= syncing && f.Tail == nil && f.doubt == nil &&
		f.newer == nil && f.transfer == nil && f.upload == nil && len(f.Unchanged) == 0 && f.files.fs.TakesContent(f.size())
}

// enqueueContent gives the file with its bytes to the queue, in a turn. It reports whether that has taken it.
func (f *File) enqueueContent(ctx context.Context, path string, why occasion) (taken bool, err error) {
	if path == "" || !f.queueable(why) {
		return false, nil
	}
	p := client.Publication{
		Path: path, Over: client.OverThisFile, Replaces: f.info.ID, Written: client.Info{Length: f.size()}, Content: make([]byte, f.size()),
		Modified: f.time, Changed: f.status, Withholding: f.withholding(why),
	}
	var info client.Info
	f.unlocked(func() {
		if _, err = (reader{ctx, &f.localFile}).ReadAt(p.Content, 0); err == nil {
			info, taken, err = f.files.enqueue(ctx, p)
		}
	})
	if !taken || err != nil {
		return taken, err
	}
	f.step(f.noteWithholding(p.Withholding, publishedLast))
	f.space.withheld = p.Withholding != client.NotWithheld
	f.settle(info, noEnd, false)
	return true, nil
}

// dropRefused uses the masters' version in place of one that the queue could not give them.
func (f *File) dropRefused(info client.Info) {
	if info.ID == f.info.ID || f.turn != nil || f.Dirty || f.refusal() == nil {
		return
	}
	f.newer = nil
	f.adopt(info, true)
	f.noteIfPossible()
	if !f.IsOpen() {
		f.forgetRefusal()
	}
}
