package ufs

import (
	"context"
	"syscall"
)

// createdFile has all its bytes, and no name yet.
type createdFile struct {
	Draft
	Content         []byte // if there is no Upload
	Upload, Receipt string
}

// writer holds bytes in memory until they are more than [CreateSource.Whole], and fills an upload from then on. It is for one goroutine.
type writer struct {
	source CreateSource
	ctx    context.Context // never ends: the bytes come after the call that began the file
	commit func(context.Context, createdFile) (Info, error)

	file   createdFile
	filler Filler // nil: none is open
	err    error  // of a write, after which bytes are missing
	ended  bool
}

// NewWriter starts the file of a draft. Its Commit calls commit, and cancels the upload if that fails.
func (s CreateSource) NewWriter(ctx context.Context, d Draft, commit func(context.Context, createdFile) (Info, error)) (Writer, error) {
	w := &writer{source: s, ctx: context.WithoutCancel(ctx), commit: commit, file: createdFile{Draft: d}}
	if s.Whole == 0 {
		if err := w.begin(ctx); err != nil {
			_ = w.Abort() // else Sweep does
			return nil, err
		}
	}
	return w, nil
}

func (w *writer) begin(ctx context.Context) (err error) {
	f := &w.file
	if f.Upload, err = w.source.Begin(ctx, f.Draft); err == nil {
		w.filler, err = w.source.Fill(ctx, f.Name, f.Upload)
	}
	if err == nil && len(f.Content) > 0 {
		_, err = w.filler.Write(f.Content)
	}
	f.Content = nil
	return err
}

// Write implements io.Writer.
func (w *writer) Write(p []byte) (n int, err error) {
	switch {
	case w.ended:
		return 0, w.source.failed("write", w.file.Name, syscall.EBADF)
	case w.err != nil || w.filler != nil:
	case len(p) <= w.source.Whole-len(w.file.Content):
		w.file.Content = append(w.file.Content, p...)
		return len(p), nil
	default:
		w.err = w.begin(w.ctx)
	}
	if w.err == nil {
		n, w.err = w.filler.Write(p)
	}
	return n, w.err
}

// Commit implements [Writer].
func (w *writer) Commit(ctx context.Context) (info Info, err error) {
	if w.ended {
		return info, w.source.failed("commit", w.file.Name, syscall.EBADF)
	}
	if err = w.err; err == nil && w.filler != nil {
		w.file.Receipt, err = w.filler.Finish(ctx)
		w.filler = nil
	}
	if err == nil {
		info, err = w.commit(ctx, w.file)
	}
	if err != nil {
		_ = w.Abort() // else Sweep does
	}
	w.ended = true
	return info, err
}

// Abort implements [Writer].
func (w *writer) Abort() error {
	if w.ended {
		return w.source.failed("abort", w.file.Name, syscall.EBADF)
	}
	if w.ended = true; w.filler != nil {
		w.filler.Abort()
	}
	if w.file.Upload == "" {
		return nil
	}
	return w.source.Cancel(w.ctx, w.file.Draft, w.file.Upload)
}
