package draft

import (
	"context"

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
func (f *File) inOrder() bool {
	return len(f.Written) == 1 && f.Written[0].From <= f.kept(f.info.Length) && f.Tail == nil && !f.Behind && f.stored() && f.stage != removed
}

// considerUpload is called after a write.
func (f *File) considerUpload() {
	t := f.transfer
	if f.upload == nil && t != nil && t.to != nil && f.turn == nil && f.Written.End()-t.from >= max(earlyFrom, t.info.BlockSize) &&
		f.kept(f.info.Length) <= earlyBase && f.inOrder() {
		f.beginUpload()
	}
	f.showUpload()
}

func (f *File) beginUpload() { f.upload = beginUpload(f.files.fs, uploaded{f}, f.info.FileNumber()) }

func (f *File) endUpload() {
	f.upload.End(errUploadDropped)
	f.upload = nil
}

// showUpload is called when anything has changed that decides which parts are due, or where their bytes are.
func (f *File) showUpload() {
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
	case t == nil || t.spoiled:
		v.MayStage = f.space.cache == 0
	case t.err == nil && t.to != nil:
		v.Cached = uploadSource{ID: t.info.ID, Span: extent.Span{From: t.from, To: t.from + t.sent/t.info.BlockSize*t.info.BlockSize}}
	}
	f.upload.Show(v)
}

// takeUpload ends the upload, and returns what a patch that writes some spans says of it; nil if it has none of their bytes.
func (f *File) takeUpload(writes extent.Spans) *uploads.Early {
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
type uploaded struct{ f *File }

// Begin implements [uploadedFile].
func (u uploaded) Begin(ctx context.Context) (uint64, uploads.Layout, error) {
	info, x := u.f.Published(), u.f.files
	return x.fs.BeginEarly(ctx, info.Path, info.FileNumber(), x.opts.Type)
}

// Stage implements [uploadedFile].
func (u uploaded) Stage(ctx context.Context, s extent.Span) (int64, error) {
	f := u.f
	b, err := f.files.send(ctx, shipment{path: f.Published().Path, from: newSpanReader(partReader{ctx, f}, extent.Spans{s}), file: f})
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

// Publish implements [uploadedFile]. The leader asks again if that fails.
func (u uploaded) Publish() { _ = u.f.Share(context.Background(), "") }

// Refused implements [uploadedFile].
func (uploaded) Refused(err error) bool { return refused(err) }
