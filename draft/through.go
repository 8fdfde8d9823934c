package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"goosefs/client"
	"goosefs/internal/extent"
	"goosefs/internal/uploads"
)

// A file that is larger than the cache goes through it: its [early] upload takes all parts, and the writer waits for those. Its patch is
// applied when the bucket has completed the upload, so the old version stays until then.
//
// While this host has all bytes, any failure falls back to pieces (spill.go). But the folder may be too small as well. Parts that are sent are then
// released, except the first, which has the header. Nobody can read an unfinished upload, so whatever needs released bytes publishes the file first.

var errReleased = fmt.Errorf("the file is larger than the cache, and a part of it is only in an upload that was not completed: %w", syscall.EIO)

// goesThrough reports whether the file does.
func (f *File) goesThrough() bool { return f.early.active() && f.early.through }

// beginThrough reports whether the file goes through from now on. It gives up the lock until the leader has answered.
func (f *File) beginThrough() bool {
	if f.early == nil && f.mayBeEarly() && f.cache >= 2*uploads.MinPart {
		f.startEarly(&early{})
	}
	e := f.early
	for e.active() && e.id == 0 {
		f.changed.Wait()
	}
	switch {
	case !e.active() || e.through:
	case f.cache < 2*e.layout.First || f.turn != nil && f.turn.frozen != noEnd:
		e.stop(errDropped)
	default:
		e.through, e.window = true, min(f.cache/2, earlyWindow)
	}
	f.changed.Broadcast()
	return f.goesThrough()
}

// awaitParts returns when the bucket lacks at most so many bytes of the parts that are due, or the file no longer goes through.
func (f *File) awaitParts(most int64) {
	for f.goesThrough() && f.early.unsent(f.Written, f.early.final) > most {
		f.changed.Wait()
	}
}

// makeRoomThrough is [File.makeRoom] for a file that goes through.
func (f *File) makeRoomThrough() error {
	if f.awaitParts(2 * f.early.window); !f.crowded() {
		return nil
	}
	if f.awaitParts(0); f.goesThrough() {
		f.releaseSent(f.early)
	}
	if tight(f.files.opts.Dir) && f.maySpill() {
		return f.spill()
	}
	return nil
}

// lostParts returns why released bytes will never be stored, if that is so.
func (f *File) lostParts() error {
	switch {
	case len(f.Released) == 0 || f.goesThrough() || f.stage == removed:
		return nil
	case f.early == nil:
		return errReleased
	}
	return fmt.Errorf("%w (%v)", errReleased, context.Cause(f.early.ctx))
}

// releaseSent frees the parts that the bucket has, if the file takes more of its folder than is left.
func (f *File) releaseSent(e *early) {
	var st unix.Statfs_t
	if !e.through || f.turn != nil || f.doubt != nil || f.mapped || f.Tail != nil || unix.Statfs(f.files.opts.Dir, &st) != nil || st.Blocks == 0 {
		return
	}
	if int64(st.Bavail)*st.Bsize > f.Written.Bytes()-f.Released.Bytes() && !tight(f.files.opts.Dir) {
		return
	}
	before := f.Released
	f.Released = slices.Clone(before)
	e.keepWithin(f.Written)
	for _, p := range e.sent() {
		if start := e.layout.Start(p.Index); p.Index > 0 && start+p.Size < f.Written.End() {
			f.Released = f.Released.Add(start, start+p.Size)
		}
	}
	if slices.Equal(before, f.Released) || f.note() != nil { // the next process must know before they are gone
		f.Released = before
		return
	}
	f.files.releases.Store(true)
	for _, s := range f.Released {
		f.data.release(s.From, s.To)
	}
}

// isReleased reports whether any byte of a range is.
func (c *changes) isReleased(from, to int64) bool { return len(c.Released.Within(from, to)) > 0 }

// prepareThrough sends the remaining parts, and notes a patch of the whole file as in doubt. It does nothing if the upload has failed.
func (f *File) prepareThrough(ctx context.Context) (err error) {
	e, size := f.early, f.size()
	if size == 0 || e.layout.Count(size) > uploads.MaxParts {
		e.stop(fmt.Errorf("an upload has from 1 to %d parts: %w", uploads.MaxParts, syscall.EFBIG))
	}
	e.keepWithin(f.Written)
	e.final = size
	f.changed.Broadcast()
	defer context.AfterFunc(ctx, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.changed.Broadcast()
	})()
	for e.active() && e.unsent(f.Written, size) > 0 && ctx.Err() == nil {
		f.changed.Wait()
	}
	if e.final = 0; !e.active() || ctx.Err() != nil {
		return ctx.Err()
	}
	var reserved client.Info
	if f.unlocked(func() { reserved, err = f.files.fs.Reserve(ctx) }); err != nil {
		return err
	}
	p, _ := f.changes.patch(f.info, size)
	p.Bytes, p.Writes, p.Exact, p.Base = client.NewBytes{ID: reserved.ID, Size: size}, extent.Spans{{To: size}}, true, f.info.Revision
	p.Modified, p.Rewrite = f.time, f.rewrites(f.latest().Revision)
	p.Early = &uploads.Early{Number: p.Number, ID: e.id, Through: true, Written: f.lastWrite, Parts: e.sent()}
	f.doubt = &doubt{Patch: p, UpTo: size}
	f.noteIfPossible()
	return nil
}

// earlyRefused is for a patch with an early upload that the masters have not applied. It reports whether another way is to be tried.
func (f *File) earlyRefused(named *uploads.Early, err error) bool {
	if named.Through && errors.Is(err, syscall.ESTALE) && f.goesThrough() { // the next patch has the other host's bytes too
		return false
	}
	go f.files.fs.AbortEarly(context.Background(), named.Number, named.ID) // or the leader does, when the file has no writer
	if named.Through && f.early != nil {
		f.early.stop(err)
		f.changed.Broadcast()
	}
	return named.Through && len(f.Released) == 0
}

// PublishStreamed publishes the files at and below a path that cannot be stored under another name any more. It is called before a rename.
func (x *Files) PublishStreamed(ctx context.Context, path string) (err error) {
	if !x.releases.Load() {
		return nil
	}
	for _, f := range x.openFiles() {
		f.mu.Lock()
		if len(f.Released) > 0 && f.goesThrough() && strings.HasPrefix(f.info.Path+"/", path+"/") {
			err = cmp.Or(err, f.publish(ctx, "", placing))
		}
		f.mu.Unlock()
	}
	return err
}

// streamed is what the next process needs to go on with a file that has released parts.
type streamed struct {
	ID     uint64
	Layout uploads.Layout
	Window int64
	Parts  []uploads.Part // only the released ones: no later write can have changed those
}

func (f *File) streamed(c changes) *streamed {
	e := f.early
	if len(c.Released) == 0 || !f.goesThrough() {
		return nil
	}
	return &streamed{e.id, e.layout, e.window, e.where(func(p *uploads.Part) bool {
		return c.isReleased(e.layout.Start(p.Index), e.layout.Start(p.Index+1))
	})}
}

func (f *File) resumeThrough(s *streamed) {
	if s == nil {
		return
	}
	e := &early{earlyParts: earlyParts{layout: s.Layout}, id: s.ID, through: true, window: s.Window}
	for _, p := range s.Parts {
		e.assign(p)
	}
	f.cache = 2 * s.Window
	f.files.releases.Store(true)
	f.startEarly(e)
}

// local returns the written bytes that this host has.
func (c *changes) local() extent.Spans {
	local := slices.Clone(c.Written)
	for _, s := range c.Released {
		local = local.Without(s.From, s.To)
	}
	return local
}
