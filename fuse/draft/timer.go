package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire"
)

// publishAfter is how long bytes that were appended to an open file stay on this host.
const publishAfter = 2 * time.Second

// Run publishes the open files that are appended to, every few seconds, and saves the others, until ctx ends. failed is told why one could not be.
func (x *Files) Run(ctx context.Context, failed func(path string, err error)) {
	var running sync.WaitGroup
	defer running.Wait()
	tick := time.NewTicker(publishAfter / 2)
	defer tick.Stop()
	aging := time.NewTicker(wire.SharedFor)
	defer aging.Stop()
	for {
		select {
		case <-tick.C:
		case <-aging.C:
			x.agePages()
		case <-ctx.Done():
			return
		}
		for _, f := range x.openFiles() {
			running.Go(func() {
				if err := cmp.Or(f.saveIfDue(), f.publishIfDue(ctx), f.reopenIfDue(ctx)); err != nil && ctx.Err() == nil && !errors.Is(err, errReplaced) {
					failed(f.Published().Path, err)
				}
			})
		}
	}
}

func (x *Files) openFiles() []*File {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Keys(x.mu.open))
}

// isLog says whether the file has only new bytes at its end, which may be published though no program has asked for it.
func (f *File) isLog() bool {
	streaming := f.inOneGo() && (f.space.piece != 0 || time.Since(f.time) < publishAfter)
	uploading := f.upload.GoesThrough() || f.upload.Active() && f.Tail == nil
	return f.Dirty && !f.Edited && !uploading && !f.replaces(f.info) && !streaming && f.stage != removed
}

// inOneGo says whether a large file is being written, which is best published as a whole. Appended records never are, however many come.
func (f *File) inOneGo() bool {
	return f.Tail == nil && (f.transfer != nil || f.space.piece != 0 || f.upload.Active())
}

// WrittenWhole says whether the file is being written anew, or in one go. Only its writer can say when such a file is worth publishing.
func (f *File) WrittenWhole() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.replaces(f.info) || f.inOneGo()
}

func (f *File) publishIfDue(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	due := func() bool { return f.isLog() && time.Since(f.since) >= publishAfter && f.turn == nil }
	if !due() || f.uploadsInstead(ctx) || !due() {
		return nil
	}
	err := f.publish(ctx, "", timed)
	if err != nil {
		f.since = time.Now()
	}
	return err
}

// uploadsInstead begins the upload of a new file that outgrows the cache. Further versions would fill that, and the source would have to
// take the unfinished file. It reports whether the file waits. It gives up the lock meanwhile.
func (f *File) uploadsInstead(ctx context.Context) bool {
	if !f.space.withheld && f.kept(f.info.Length) > 0 || !f.mayOutgrow() {
		return false
	}
	cache := f.measureCache(ctx)
	return f.outgrows(cache) && f.awaitUpload(cache) != nil
}

// PublishOpen publishes what was written to the files that are still open, for a mount that ends. A file that is being written anew keeps
// the version that it has: failed is told of that, and of errors.
func (x *Files) PublishOpen(ctx context.Context, failed func(path string, err error)) {
	var files sync.WaitGroup
	defer files.Wait()
	for _, f := range x.openFiles() {
		files.Go(func() { // so one that waits holds up no other
			f.mu.Lock()
			err := errHalfWritten
			if f.awaitTurn(); !f.Dirty || !f.replaces(f.info) || f.stage == removed {
				f.rewriting = nil // its program has not closed it
				err = f.publish(ctx, "", closing)
			} else {
				f.reportPublication("", closing, err)
			}
			if f.Saved && f.save() == nil && err != nil {
				err = fmt.Errorf("%w; the next writable mount publishes its draft", err)
			}
			path := f.info.Path
			if f.mu.Unlock(); err != nil {
				failed(path, err)
			}
		})
	}
}

var errHalfWritten = errors.New("it is being written anew, and keeps the bytes that it had")
