package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/ufs/uploads"
)

// A large file that is written in order has an [upload]. Nothing of that is visible before the next patch, which names its parts.
// One that has failed stays with the file, so that no other begins before the next version.

const (
	earlyFrom = 16 << 20 // bytes that are written in order before an upload begins, or a block if that is more
	earlyBase = 64 << 20 // published bytes that may come before them, unless the file outgrows the cache
)

// inOrder reports whether the file is written without a gap, for an under file system.
func (f *localFile) inOrder() bool {
	return len(f.Written) == 1 && f.Written[0].From <= f.kept(f.info.Length) && f.Tail == nil && !f.Behind && f.stored() && f.stage != removed
}

// considerUpload is called after a write.
func (f *sendingFile) considerUpload() {
	t := f.transfer
	if f.upload == nil && t != nil && t.to != nil && f.turn == nil && f.Written.End()-t.from >= max(earlyFrom, t.info.BlockSize) &&
		f.kept(f.info.Length) <= earlyBase && f.inOrder() {
		f.beginUpload()
	}
	f.showUpload()
}

func (f *sendingFile) beginUpload() {
	f.upload = beginUpload(f.files.fs, uploaded{f}, f.info.FileNumber())
}

func (f *sendingFile) endUpload() {
	f.upload.End(errUploadDropped)
	f.upload = nil
}

// showUpload is called when anything has changed that decides which parts are due, or where their bytes are.
func (f *sendingFile) showUpload() {
	if f.upload == nil {
		return
	}
	v := uploadView{Path: f.info.Path}
	if len(f.Written) > 0 {
		v.Written = f.Written[0]
		v.Version = uploadSource{ID: f.info.ID, Span: extent.Span{To: min(f.kept(f.info.Length), v.Written.From)}}
	}
	switch t := f.transfer; {
	case f.turn != nil:
		v.Cached = f.finishing
	case t == nil || t.spoiled:
		v.MayStage = f.space.cache == 0
	case t.err == nil && t.to != nil:
		v.Cached = t.wholeBlocks(t.sent)
	}
	f.upload.Show(v)
}

// takeUpload ends the upload, and returns what a patch that writes some spans says of it; nil if it has none of their bytes.
func (f *sendingFile) takeUpload(writes extent.Spans) *uploads.Early {
	defer f.endUpload()
	if len(f.Unchanged) > 0 {
		return nil
	}
	named := f.upload.Take(writes)
	if named != nil {
		named.Written = f.lastWrite
	}
	return named
}

// uploaded is a file as its upload uses it.
type uploaded struct{ f *sendingFile }

// Begin implements [uploadedFile].
func (u uploaded) Begin(ctx context.Context) (uint64, uploads.Layout, error) {
	info, x := u.f.Published(), u.f.files
	return x.fs.BeginEarly(ctx, info.Path, info.FileNumber(), x.opts.Type)
}

// Stage implements [uploadedFile].
func (u uploaded) Stage(ctx context.Context, s extent.Span) (int64, error) {
	f := u.f
	b, err := f.files.send(ctx, shipment{path: f.Published().Path, from: newSpanReader(partReader{ctx, &f.localFile}, extent.Spans{s}), file: f})
	return b.ID, err
}

// partReader reads a file for its upload. It does not hold the lock while it reads published bytes, so the writer goes on. A part that
// changes meanwhile is dropped anyway.
type partReader reader

// ReadAt implements [io.ReaderAt].
func (r partReader) ReadAt(p []byte, off int64) (n int, err error) {
	for f := r.file; n < len(p) && err == nil; {
		at := off + int64(n)
		f.mu.RLock()
		to, written := f.Written.Next(at, off+int64(len(p)))
		info, below, piece := f.info, changes{Cut: f.Cut}, p[n:to-off]
		f.mu.RUnlock()
		if written {
			_, err = reader(r).ReadAt(piece, at)
		} else {
			version := f.files.fs.OpenChecked(info)
			err = below.readFrom(r.ctx, func() *client.File { return version }, info.Length, piece, at)
			version.Close()
		}
		n += len(piece)
	}
	if err != nil {
		return 0, err
	}
	return n, nil
}

// Discard implements [uploadedFile].
func (u uploaded) Discard(id int64) { u.f.unfill(id, 0) }

// Publish implements [uploadedFile].
func (u uploaded) Publish() { u.f.share() }

// Refused implements [uploadedFile].
func (uploaded) Refused(err error) bool { return refused(err) }

// A file that is larger than the cache goes through it: its upload takes all parts, and the writer waits for those. Its patch is applied
// when the bucket has completed the upload, so the old version stays until then.
//
// While this host has all bytes, a lost upload is begun anew, and any other failure falls back to pieces (spill.go). But the folder may be
// too small as well. The upload is then pinned, and the parts that it has are released. Nobody can read an unfinished upload, so whatever
// needs released bytes publishes the file first.

var errReleased = fmt.Errorf("the file is larger than the cache, and a part of it is only in an upload that was not completed: %w", syscall.EIO)

// awaitUpload returns the file's upload when the leader has begun it, or nil if it cannot go through a cache of a size.
func (f *sendingFile) awaitUpload(cache int64) *upload {
	for tried := (*upload)(nil); cache >= 2*uploads.MinPart; {
		switch {
		case !f.inOrder() || len(f.Released) > 0:
		case f.upload == nil:
			f.beginUpload()
		default:
			f.upload = f.upload.Renew()
		}
		u, first := f.upload, int64(0)
		if u == tried {
			break
		}
		f.showUpload()
		f.unlocked(func() { first = u.AwaitBegun() })
		tried = u
		if u == f.upload && first > 0 && cache >= 2*first {
			return u
		}
	}
	return nil
}

// beginThrough reports whether the file goes through a cache of a size from now on. It gives up the lock meanwhile.
func (f *sendingFile) beginThrough(cache int64) bool {
	u := f.awaitUpload(cache)
	if u != nil {
		f.endTransfer(nil)
	}
	if u != nil && u == f.upload && (f.turn == nil || f.turn.frozen == noEnd) {
		f.space.cache = cache
		u.GoThrough(cache)
		f.showUpload()
	}
	return f.upload.GoesThrough()
}

// makeRoomThrough is [File.makeRoom] for a file that goes through.
func (f *File) makeRoomThrough() error {
	u := f.upload
	f.unlocked(u.Throttle)
	if !f.mayLook() {
		return nil
	}
	folder := measureFolder(f.files.opts.Dir)
	if folder.tight() {
		f.unlocked(u.Drain)
	} else if folder.free > f.Written.Bytes()-f.Released.Bytes() {
		return nil
	}
	f.unlocked(u.Pin)
	if u != f.upload || !u.GoesThrough() { // the next write takes another way
		return f.lostParts()
	}
	f.releaseSent()
	if folder.tight() && measureFolder(f.files.opts.Dir).tight() && f.maySpill() {
		return f.spill()
	}
	return nil
}

// lostParts returns why released bytes will never be stored, if that is so.
func (f *sendingFile) lostParts() error {
	if len(f.Released) == 0 || f.upload.GoesThrough() || f.stage == removed {
		return nil
	}
	return fmt.Errorf("%w (%v)", errReleased, f.upload.Err())
}

// releaseSent frees the parts that a pinned upload has.
func (f *sendingFile) releaseSent() {
	if f.turn != nil || f.doubt != nil || f.mapped || f.Tail != nil {
		return
	}
	before := f.Released
	f.Released = slices.Clone(before)
	for _, s := range f.upload.Releasable() {
		f.Released = f.Released.Add(s.From, s.To)
	}
	if slices.Equal(before, f.Released) || f.note() != nil { // the next process must know before they are gone
		f.Released = before
		return
	}
	for _, s := range f.Released {
		f.sums.forget(s.From, s.To)
		f.data.release(s.From, s.To)
	}
}

// isReleased reports whether any byte of a range is.
func (c *changes) isReleased(from, to int64) bool { return len(c.Released.Within(from, to)) > 0 }

// prepareThrough sends the remaining parts, and notes a patch of the whole file as in doubt. It does nothing if the upload has failed.
func (f *sendingFile) prepareThrough(ctx context.Context) (err error) {
	u, size := f.upload, f.size()
	var named *uploads.Early
	var reserved client.Info
	f.unlocked(func() {
		if named = u.Seal(ctx, size); named != nil {
			reserved, err = f.files.fs.Reserve(ctx)
		}
	})
	if named == nil || err != nil {
		u.Unseal()
		return cmp.Or(err, ctx.Err())
	}
	p, _ := f.changes.patch(f.info, size)
	p.Bytes, p.Writes, p.Exact, p.Base = client.NewBytes{ID: reserved.ID, Size: size}, extent.Spans{{To: size}}, true, f.info.Revision
	p.Modified, p.Changed, p.Rewrite = f.time, f.status, f.rewrites(f.latest().Revision)
	p.Early, named.Written = named, f.lastWrite
	f.doubt = &doubt{Patch: p, UpTo: size}
	f.noteIfPossible()
	return nil
}

// awaitBucket is for a patch that has got no clear answer since a time. It reports whether it is to be repeated: the cache has no copy that
// the masters could store later.
func (f *sendingFile) awaitBucket(ctx context.Context, since time.Time) bool {
	if f.doubt == nil || f.upload.State() != uploadSealed || time.Since(since) > f.upload.Patience() || ctx.Err() != nil {
		return false
	}
	f.unlocked(func() { time.Sleep(time.Second) })
	return true
}

// uploadRefused is for a patch with an upload that the masters have not applied. It reports whether another way is to be tried.
func (f *sendingFile) uploadRefused(named *uploads.Early, err error) bool {
	switch {
	case !named.Through, f.upload == nil:
		go f.files.fs.AbortEarly(context.Background(), named.Number, named.ID) // or the leader does, when the file has no writer
		return named.Through && len(f.Released) == 0
	case len(f.Released) > 0, errors.Is(err, syscall.ESTALE): // then the next patch has the other host's bytes too
		f.upload.Unseal()
		return false
	case errors.Is(err, syscall.ENOSPC):
		err = fmt.Errorf("%w: %v", errUploadLost, err)
	}
	f.upload.End(err)
	return true
}

func (f *sendingFile) resumeThrough(s *savedUpload) {
	if s == nil {
		return
	}
	f.mu.Lock() // before the upload uses the file
	defer f.mu.Unlock()
	f.space.cache = 2 * s.Window
	f.upload = resumeUpload(f.files.fs, uploaded{f}, f.info.FileNumber(), s, f.doubt != nil)
	f.showUpload()
}

// local returns the written bytes that this host has.
func (c *changes) local() extent.Spans {
	local := slices.Clone(c.Written)
	for _, s := range c.Released {
		local = local.Without(s.From, s.To)
	}
	return local
}
