package ufs

import (
	"context"
	"crypto/rand"
	"io/fs"
	"syscall"
)

// FORMERLY Package create implements [ufs.UFS.Create] for every kind of source, by the calls of [ufs.Changer].

// CreateSource is an under file system that files are created in.
type CreateSource struct {
	Changer
	Stat  func(ctx context.Context, name string) (Info, error)
	Path  func(name string) string // for errors
	Whole int                      // bytes that are held in memory for one request; 0: every file is an upload
}

// commitTries is how often a file takes the place of another that is replaced at the same moment.
const commitTries = 16

// Create implements that method of [UFS].
func (s CreateSource) Create(ctx context.Context, name string, mode fs.FileMode) (Writer, error) {
	const op = "create"
	clean, err := CleanName(name)
	if err == nil && clean == "" {
		err = syscall.EBUSY
	}
	if err != nil {
		return nil, s.failed(op, name, err)
	}
	over, err := s.replaced(ctx, op, clean)
	if err != nil {
		return nil, err
	}
	return s.NewWriter(ctx, Draft{Name: clean, Over: over, Token: rand.Text(), Size: -1, Mode: mode.Perm()}, s.commit)
}

// commit replaces whichever version the name has by now.
func (s CreateSource) commit(ctx context.Context, f createdFile) (info Info, err error) {
	for range commitTries {
		if f.Over, err = s.replaced(ctx, "commit", f.Name); err != nil {
			break
		}
		if f.Upload == "" {
			info, err = s.PutFile(ctx, f.Draft, f.Content)
		} else {
			info, err = s.Complete(ctx, f.Draft, f.Upload, f.Receipt)
		}
		if Errno(err) != syscall.EEXIST {
			break
		}
	}
	return info, err
}

// replaced returns the version that a file of this name replaces, if any. Unlike a Changer, it wants the directory to exist.
func (s CreateSource) replaced(ctx context.Context, op, name string) (Version, error) {
	if follower, able := s.Changer.(LinkFollower); able {
		if link, err := follower.ReadLink(ctx, name); err == nil {
			return link.Version, nil
		}
	}
	there, err := s.Stat(ctx, name)
	switch {
	case err == nil && there.Dir:
		return "", s.failed(op, name, syscall.EISDIR)
	case Errno(err) != syscall.ENOENT:
		return there.Version, err
	case Parent(name) == "":
		return "", nil
	}
	dir, err := s.Stat(ctx, Parent(name))
	if err == nil && !dir.Dir {
		err = s.failed(op, name, syscall.ENOTDIR)
	}
	return "", err
}

func (s CreateSource) failed(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: s.Path(name), Err: err}
}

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
