package ufs

import (
	"context"
	"crypto/rand"
	"io/fs"
	"syscall"
)

// Writer writes one file through a [Changer], in place of whatever version its name has at the end. It holds a short file of a bucket in
// memory, and fills an upload otherwise. It is for one goroutine. Exactly one of Commit and Abort ends it; a second of either is harmless
// and reports EBADF. The errors that it finds itself name the path below the base.
type Writer struct {
	u       UFS
	changer Changer
	ctx     context.Context // never ends: the bytes come after the call that began the file
	draft   Draft

	whole   int    // bytes that are held in memory for one request; 0: every file is an upload
	content []byte // while there is no upload
	upload  string
	filler  Filler // nil: none is open
	err     error  // of a write, after which bytes are missing
	ended   bool
}

// Create starts a file. Nothing is visible under name until [Writer.Commit]. The parent must exist.
func Create(ctx context.Context, u UFS, name string, mode fs.FileMode) (w *Writer, err error) {
	const op = "create"
	w = &Writer{u: u, ctx: context.WithoutCancel(ctx), draft: Draft{Name: name, Token: rand.Text(), Size: -1, Mode: mode.Perm()}}
	if w.changer, err = ChangerOf(u); err != nil {
		return nil, w.failed(op, err)
	}
	if name, err = CleanName(name); err != nil {
		return nil, w.failed(op, err)
	} else if name == "" {
		return nil, w.failed(op, syscall.EBUSY)
	}
	w.draft.Name = name
	if w.draft.Over, err = w.replaced(ctx, op); err != nil {
		return nil, err
	}
	if bucket, is := u.(interface{ PartSize() int64 }); is {
		w.whole = int(bucket.PartSize())
	} else if err := w.begin(ctx); err != nil {
		_ = w.Abort() // else Sweep does
		return nil, err
	}
	return w, nil
}

// replaced returns the version that the file replaces, if any. Unlike a Changer, it wants the directory to exist.
func (w *Writer) replaced(ctx context.Context, op string) (Version, error) {
	name := w.draft.Name
	if follower, able := w.u.(LinkFollower); able {
		if link, err := follower.ReadLink(ctx, name); err == nil {
			return link.Version, nil
		}
	}
	there, err := w.u.Stat(ctx, name)
	switch {
	case err == nil && there.Dir:
		return "", w.failed(op, syscall.EISDIR)
	case Errno(err) != syscall.ENOENT:
		return there.Version, err
	case Parent(name) == "":
		return "", nil
	}
	dir, err := w.u.Stat(ctx, Parent(name))
	if err == nil && !dir.Dir {
		err = w.failed(op, syscall.ENOTDIR)
	}
	return "", err
}

func (w *Writer) failed(op string, err error) error {
	return &fs.PathError{Op: op, Path: "/" + w.draft.Name, Err: err}
}

func (w *Writer) begin(ctx context.Context) (err error) {
	if w.upload, err = w.changer.Begin(ctx, w.draft); err == nil {
		w.filler, err = w.changer.Fill(ctx, w.draft.Name, w.upload)
	}
	if err == nil && len(w.content) > 0 {
		_, err = w.filler.Write(w.content)
	}
	w.content = nil
	return err
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (n int, err error) {
	switch {
	case w.ended:
		return 0, w.failed("write", syscall.EBADF)
	case w.err != nil || w.filler != nil:
	case len(p) <= w.whole-len(w.content):
		w.content = append(w.content, p...)
		return len(p), nil
	default:
		w.err = w.begin(w.ctx)
	}
	if w.err == nil {
		n, w.err = w.filler.Write(p)
	}
	return n, w.err
}

// Commit makes the file durable and then visible, and describes it. After an error the name means what it meant before; only if nothing
// but the very last flush failed it may mean the new file, whole.
func (w *Writer) Commit(ctx context.Context) (info Info, err error) {
	if w.ended {
		return info, w.failed("commit", syscall.EBADF)
	}
	var receipt string
	if err = w.err; err == nil && w.filler != nil {
		receipt, err = w.filler.Finish(ctx)
		w.filler = nil
	}
	if err == nil {
		info, err = w.replace(ctx, receipt)
	}
	if err != nil {
		_ = w.Abort() // else Sweep does
	}
	w.ended = true
	return info, err
}

// commitTries is how often a file takes the place of another that is replaced at the same moment.
const commitTries = 16

// replace puts the file in place of whichever version the name has by now.
func (w *Writer) replace(ctx context.Context, receipt string) (info Info, err error) {
	d := w.draft
	for range commitTries {
		if d.Over, err = w.replaced(ctx, "commit"); err != nil {
			break
		}
		if w.upload == "" {
			info, err = w.changer.PutFile(ctx, d, w.content)
		} else {
			info, err = w.changer.Complete(ctx, d, w.upload, receipt)
		}
		if Errno(err) != syscall.EEXIST {
			break
		}
	}
	return info, err
}

// Abort forgets the bytes written.
func (w *Writer) Abort() error {
	if w.ended {
		return w.failed("abort", syscall.EBADF)
	}
	if w.ended = true; w.filler != nil {
		w.filler.Abort()
	}
	if w.upload == "" {
		return nil
	}
	return w.changer.Cancel(w.ctx, w.draft, w.upload)
}
