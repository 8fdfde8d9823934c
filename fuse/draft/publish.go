package draft

import (
	"cmp"
	"context"
	"errors"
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

func (f *File) awaitTurn() {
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
func (f *File) unlocked(do func()) {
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
	shortening                 // a program has cut off published bytes. This and timed replace no other file, see replace.go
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
