package draft

import (
	"context"
	"errors"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/internal/wire"
)

// versionReader is a version as an [io.ReaderAt].
type versionReader struct {
	ctx  context.Context
	file *client.File
}

// ReadAt implements [io.ReaderAt].
func (r versionReader) ReadAt(p []byte, off int64) (int, error) { return r.file.ReadAt(r.ctx, p, off) }

// withCopy copies a range of a version for a call, and does so once more if the masters want the copy on workers.
func (x *Files) withCopy(ctx context.Context, info client.Info, part extent.Span, call func(client.NewBytes) error) error {
	file := x.fs.OpenChecked(info)
	defer file.Close()
	from := newSpanReader(versionReader{ctx, file}, extent.Spans{part})
	for inline := true; ; inline = false {
		copied, err := x.send(ctx, shipment{path: info.Path, from: from, inline: inline})
		if err != nil {
			return err
		}
		if err = call(copied); refused(err) && len(copied.Content) == 0 && copied.Size > 0 {
			go x.fs.Discard(context.Background(), client.Info{ID: copied.ID, Length: copied.Size, BlockSize: info.BlockSize})
		}
		if !inline || !errors.Is(err, syscall.E2BIG) {
			return err
		}
	}
}

// rewrite gives a range of a version one new source in the cache. The file's bytes stay as they are.
func (x *Files) rewrite(ctx context.Context, info client.Info, part extent.Span) (done client.Patched, err error) {
	err = x.withCopy(ctx, info, part, func(copied client.NewBytes) (err error) {
		done, err = x.fs.Patch(ctx, info.Path, client.Patch{
			Number: info.FileNumber(), Bytes: copied, Base: info.Revision, Writes: []client.Span{part}, Same: true, Default: x.opts.Type, Unasked: true,
		})
		return err
	})
	return done, err
}

// cacheBase puts into the cache what a patch leaves of its file.
func (x *Files) cacheBase(ctx context.Context, p client.Patch) error {
	info, err := x.fs.Find(ctx, p.Number)
	kept := info.Length
	if p.Cut != nil && *p.Cut > 0 {
		kept = min(kept, *p.Cut)
	}
	if err == nil && kept > 0 {
		_, err = x.rewrite(ctx, info, extent.Span{To: kept})
	}
	return err
}

// compact keeps the list of a file's pieces short. If that fails, the next writer tries it.
func (f *File) compact(ctx context.Context, after client.Patched) {
	if after.Crowded.From >= after.Crowded.To {
		return
	}
	var done client.Patched
	var err error
	if f.unlocked(func() { done, err = f.files.rewrite(ctx, after.Info, after.Crowded) }); err != nil {
		return
	}
	if done.Unfinished {
		f.step(publishedOpen)
	}
	if done.Revision == f.info.Revision {
		f.adopt(done.Info, false)
		f.noteIfPossible()
	} else {
		f.observe(done.Info)
	}
}

// Link gives a file another name. What was written to it here has to be published before.
func (x *Files) Link(ctx context.Context, number int64, path string) (linked client.Info, err error) {
	var short wire.RoomShortage
	for try := 0; try < patchTries; try++ {
		var info client.Info
		if info, err = x.fs.Find(ctx, number); err != nil {
			break
		}
		if copiedInSource(info) {
			if linked, err = x.fs.CopyStored(ctx, info, client.Info{Path: path}, x.opts.Type); !refused(err) && !errors.Is(err, errors.ErrUnsupported) {
				break
			}
		}
		all := extent.Span{To: info.Length}
		if info.Symlink != "" || info.Dir {
			all.To = 0
		}
		err = x.withCopy(ctx, info, all, func(copied client.NewBytes) (err error) {
			linked, err = x.fs.Link(ctx, info, path, copied, x.opts.Type)
			return err
		})
		if isNoRoom(err) && short.Await(ctx, x.fs, all.To, false) {
			try--
		} else if !errors.Is(err, syscall.ESTALE) {
			break
		}
	}
	return linked, err
}

// A program waits for a copy in the bucket, which takes a few round trips. So a short file is copied through the cache.
const (
	shortCopy       = 1 << 20
	shortCachedCopy = 8 << 20
)

// copiedInSource reports whether the source should be asked to copy a version. Only the masters know whether it has the bytes: a file
// shows as pending during a rename, too.
func copiedInSource(info client.Info) bool {
	return !info.Dir && !info.Gone && info.Length > shortCopy && (info.Percent < 100 || info.Length > shortCachedCopy)
}

// storedCopy has the ids of two versions with the same bytes.
type storedCopy struct{ original, made int64 }

// CopyFrom writes n bytes of another file at the offset that they have there, and moves none of them. That works for all of a persisted
// file, if this one is empty, and counts as [File.Sync]. [errors.ErrUnsupported] says that the caller has to read and write the bytes.
//
// split says that the kernel has shortened the request, as it does above 4 GiB. The first one then copies all, and an unpublished
// truncation hides the rest until later requests have asked for it.
func (f *File) CopyFrom(ctx context.Context, number, off, n int64, split bool) error {
	f.mu.RLock()
	possible := off == f.size() && (off == 0 && n > shortCopy || off > 0 && f.copied.made == f.info.ID)
	f.mu.RUnlock()
	if other := f.files.Number(number); !possible || other != nil && other.hasChanges() {
		return errors.ErrUnsupported
	}
	from, err := f.files.fs.Find(ctx, number)
	if err != nil || !copiedInSource(from) || off+n > from.Length || off+n < from.Length && !split {
		return errors.ErrUnsupported
	}
	f.mu.Lock()
	done := f.takeTurn(false)
	err = f.underLock(ctx, func(ctx context.Context) error { return f.copyInTurn(ctx, from, off, off+n) })
	done()
	f.mu.Unlock()
	if tell := f.files.published; tell != nil && err == nil {
		tell(f)
	}
	return err
}

func (f *File) hasChanges() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.Dirty
}

func (f *File) copyInTurn(ctx context.Context, from client.Info, off, end int64) (err error) {
	if off != f.size() || off != f.kept(f.info.Length) || !f.onlyTruncated() || off > 0 && f.copied != (storedCopy{from.ID, f.info.ID}) {
		return errors.ErrUnsupported
	}
	info := f.info
	if off == 0 {
		if f.unlocked(func() { info, err = f.files.fs.CopyStored(ctx, from, info, f.files.opts.Type) }); refused(err) {
			return errors.ErrUnsupported
		} else if err != nil {
			return err
		}
	}
	f.changes, f.rewriting, f.copied = changes{}, nil, storedCopy{from.ID, info.ID}
	f.step(f.noteWithholding(client.NotWithheld, publishedLast))
	if f.adopt(info, false); end < info.Length {
		f.touch(time.Now())
		f.resize(end, info.Length)
	}
	f.noteIfPossible()
	return nil
}

// onlyTruncated reports whether the file is the latest version that is known, or the beginning of that.
func (f *File) onlyTruncated() bool {
	return f.stage != removed && len(f.Written) == 0 && f.transfer == nil && f.upload == nil && f.doubt == nil && f.sent == 0 && f.newer == nil && !f.Behind &&
		!f.emptying.overtaken
}
