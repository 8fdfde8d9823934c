package ufs

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"io/fs"
	"path"
	"syscall"
)

// ChangerOf is u itself if it is a [Changer], and else one that is made of the calls that every UFS has. That one always compares
// first and changes then, keeps neither times nor links, and cannot cancel an upload without its handle.
func ChangerOf(u UFS) Changer {
	if c, able := u.(Changer); able {
		return c
	}
	return plainChanger{u}
}

// plainChanger keeps an upload as a hidden file beside its target. The handle is that file's own name, the receipt its version.
type plainChanger struct{ u UFS }

func plainError(op, name string, errno syscall.Errno) error {
	return &fs.PathError{Op: op, Path: "/" + name, Err: errno} // the base is not known here
}

func (p plainChanger) PutFile(ctx context.Context, d Draft, content []byte) (Info, error) {
	if err := MkdirAll(ctx, p.u, Parent(d.Name)); err != nil {
		return Info{}, err
	}
	there, err := p.u.Stat(ctx, d.Name)
	switch {
	case err == nil && (there.Dir || there.Version != d.Over):
		if !there.Dir && there.Size == int64(len(content)) && p.has(ctx, d.Name, there, content) {
			return there, nil
		}
		return Info{}, plainError("put", d.Name, syscall.EEXIST)
	case err != nil && Errno(err) != syscall.ENOENT:
		return Info{}, err
	}
	w, err := p.u.Create(ctx, d.Name, d.Mode)
	if err != nil {
		return Info{}, err
	}
	if _, err := w.Write(content); err != nil {
		_ = w.Abort() // nothing is visible
		return Info{}, err
	}
	return w.Commit(ctx)
}

func (p plainChanger) has(ctx context.Context, name string, there Info, content []byte) bool {
	r, err := p.u.Open(ctx, name, there.Version, 0, there.Size)
	if err != nil {
		return false
	}
	defer r.Close()
	got, err := io.ReadAll(r)
	return err == nil && bytes.Equal(got, content)
}

func (p plainChanger) Begin(ctx context.Context, d Draft) (string, error) {
	upload := stagedPrefix + d.Token + "-" + rand.Text()[:8] + stagedSuffix
	if err := MkdirAll(ctx, p.u, Parent(d.Name)); err != nil {
		return "", err
	}
	w, err := p.u.Create(ctx, beside(d.Name, upload), d.Mode|0o600)
	if err == nil {
		_, err = w.Commit(ctx)
	}
	return upload, err
}

func beside(name, element string) string { return path.Join(Parent(name), element) }

func (p plainChanger) Fill(ctx context.Context, name, upload string) (Filler, error) {
	staged := beside(name, upload)
	begun, err := p.u.Stat(ctx, staged)
	if err != nil {
		return nil, err
	}
	w, err := p.u.Create(ctx, staged, begun.Mode)
	if err != nil {
		return nil, err
	}
	return plainFiller{Writer: w, u: p.u, staged: staged}, nil
}

type plainFiller struct {
	Writer
	u      UFS
	staged string
}

func (f plainFiller) Finish(ctx context.Context) (string, error) {
	if _, err := f.u.Stat(ctx, f.staged); err != nil { // it was canceled
		f.Abort()
		return "", err
	}
	info, err := f.Commit(ctx)
	return string(info.Version), err
}

func (f plainFiller) Abort() { _ = f.Writer.Abort() } // nothing is visible

func (p plainChanger) Complete(ctx context.Context, d Draft, upload, receipt string) (Info, error) {
	info, err := p.MoveFile(ctx, Object{beside(d.Name, upload), Version(receipt)}, Object{d.Name, d.Over})
	if Errno(err) == syscall.ESTALE {
		err = plainError("complete", d.Name, syscall.ENOENT)
	}
	return info, err
}

func (p plainChanger) Landed(ctx context.Context, d Draft, receipt string) (Info, error) {
	info, err := p.Moved(ctx, d.Name, Version(receipt))
	if Errno(err) == syscall.ESTALE {
		err = plainError("stat", d.Name, syscall.ENOENT)
	}
	return info, err
}

func (p plainChanger) Cancel(ctx context.Context, d Draft, upload string) error {
	if upload == "" {
		return nil
	}
	return Discard(ctx, p.u, beside(d.Name, upload))
}

func (p plainChanger) Adopt(ctx context.Context, staged string) (upload, receipt string, size int64, err error) {
	info, err := p.u.Stat(ctx, staged)
	if err != nil {
		return "", "", 0, err
	}
	return Base(staged), string(info.Version), info.Size, nil
}

func (p plainChanger) PutDir(ctx context.Context, name string, mode fs.FileMode) error {
	err := EnsureDir(ctx, p.u, name, mode)
	if Errno(err) != syscall.ENOENT {
		return err
	}
	if err := MkdirAll(ctx, p.u, Parent(name)); err != nil {
		return err
	}
	return EnsureDir(ctx, p.u, name, mode)
}

func (p plainChanger) MoveFile(ctx context.Context, from, to Object) (Info, error) {
	source, err := p.u.Stat(ctx, from.Name)
	switch {
	case Errno(err) == syscall.ENOENT:
		if done, otherwise := p.Moved(ctx, to.Name, from.Version); Errno(otherwise) != syscall.ESTALE {
			return done, otherwise
		}
		return Info{}, err
	case err != nil:
		return Info{}, err
	case source.Dir || source.Version != from.Version:
		return Info{}, plainError("rename", from.Name, syscall.ESTALE)
	}
	if err := MkdirAll(ctx, p.u, Parent(to.Name)); err != nil {
		return Info{}, err
	}
	if m, able := p.u.(Mover); able {
		_, err = m.Move(ctx, from.Name, to.Name, from.Version)
	} else {
		err = p.u.Rename(ctx, from.Name, to.Name)
	}
	if Errno(err) == syscall.EEXIST && to.Version != "" {
		err = p.replace(ctx, from, to)
	}
	if err != nil {
		return Info{}, err
	}
	return p.u.Stat(ctx, to.Name)
}

// replace puts a file in the place of another in one step: by a rename if the UFS can, else by a copy.
func (p plainChanger) replace(ctx context.Context, from, to Object) error {
	there, err := p.u.Stat(ctx, to.Name)
	if err != nil {
		return err
	}
	if there.Version != to.Version {
		return plainError("rename", to.Name, syscall.EEXIST)
	}
	if r, able := p.u.(Replacer); able {
		return r.Replace(ctx, from.Name, to.Name, to.Version)
	}
	source, err := p.u.Stat(ctx, from.Name)
	if err != nil {
		return err
	}
	r, err := p.u.Open(ctx, from.Name, from.Version, 0, source.Size)
	if err != nil {
		return err
	}
	defer r.Close()
	w, err := p.u.Create(ctx, to.Name, source.Mode)
	if err != nil {
		return err
	}
	if _, err := io.Copy(w, r); err != nil {
		_ = w.Abort() // nothing is visible
		return err
	}
	if _, err := w.Commit(ctx); err != nil {
		return err
	}
	return p.u.Remove(ctx, from.Name)
}

func (p plainChanger) Moved(ctx context.Context, to string, v Version) (Info, error) {
	if v == "" {
		return Info{}, plainError("stat", to, syscall.ESTALE)
	}
	return Published(ctx, p.u, to, v)
}

func (p plainChanger) MoveDir(ctx context.Context, from, to string, step Step) error {
	if err := step.Report(0); err != nil {
		return err
	}
	if err := MkdirAll(ctx, p.u, Parent(to)); err != nil {
		return err
	}
	err := p.u.Rename(ctx, from, to)
	there, otherwise := p.u.Stat(ctx, to)
	switch isDir := otherwise == nil && there.Dir; {
	case Errno(err) == syscall.ENOENT && isDir:
		return nil
	case Errno(err) == syscall.EEXIST && isDir && p.u.Remove(ctx, to) == nil: // it was empty
		return p.u.Rename(ctx, from, to)
	}
	return err
}

func (plainChanger) RemoveMoved(context.Context, string, string, Step) (int, error) { return 0, nil }

func (p plainChanger) RemoveFiles(ctx context.Context, files []Object) []error {
	errs := make([]error, len(files))
	for i, f := range files {
		errs[i] = p.remove(ctx, f.Name, func(there Info) bool { return !there.Dir && there.Version == f.Version })
	}
	return errs
}

func (p plainChanger) RemoveDirs(ctx context.Context, names []string) []error {
	errs := make([]error, len(names))
	for i, name := range names {
		errs[i] = p.remove(ctx, name, func(there Info) bool { return there.Dir })
	}
	return errs
}

func (p plainChanger) remove(ctx context.Context, name string, known func(Info) bool) error {
	there, err := p.u.Stat(ctx, name)
	if err == nil && !known(there) {
		return plainError("remove", name, syscall.ESTALE)
	}
	if err == nil {
		err = p.u.Remove(ctx, name)
	}
	if Errno(err) == syscall.ENOENT {
		return nil
	}
	return err
}

func (plainChanger) Copies() bool { return false }
