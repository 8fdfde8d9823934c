package mem

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"syscall"

	"goosefs/ufs"
)

// upload is a file that has no name yet.
type upload struct {
	name   string // that it was begun for
	token  string
	staged string // where a worker of format 7 left it; "": nowhere
	data   []byte
	filled bool
}

// Uploads is how many uploads are neither complete nor canceled.
func (u *UFS) Uploads() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.mu.uploads)
}

// PutFile implements [ufs.Changer].
func (u *UFS) PutFile(ctx context.Context, d ufs.Draft, content []byte) (info ufs.Info, err error) {
	const op = "put"
	if d.Name, err = u.enter(ctx, op, d.Name); err != nil {
		return info, err
	}
	defer u.mu.Unlock()
	if n, there := u.mu.nodes[d.Name]; there && !n.dir && !n.is(d.Over) && !d.Strict && bytes.Equal(n.data, content) {
		return describe(d.Name, n), nil
	}
	return u.placeLocked(op, d, content)
}

// placeLocked makes the file of a draft, if the name is free or has the version that may be replaced.
func (u *UFS) placeLocked(op string, d ufs.Draft, content []byte) (ufs.Info, error) {
	if n, there := u.mu.nodes[d.Name]; there && !n.is(d.Over) {
		return ufs.Info{}, failed(op, d.Name, syscall.EEXIST)
	} else if !there && d.NeedsTarget() {
		return ufs.Info{}, failed(op, d.Name, syscall.ESTALE)
	}
	if err := u.parentsLocked(op, d.Name); err != nil {
		return ufs.Info{}, err
	}
	n := u.putLocked(d.Name, content, d.Mode.Perm())
	n.token, n.modified = d.Token, d.ModTime
	u.mu.nodes[d.Name] = n
	return describe(d.Name, n), nil
}

// Begin implements [ufs.Changer].
func (u *UFS) Begin(ctx context.Context, d ufs.Draft) (string, error) {
	name, err := u.enter(ctx, "begin", d.Name)
	if err != nil {
		return "", err
	}
	defer u.mu.Unlock()
	u.cancelLocked(d.Token, "")
	handle := rand.Text()
	u.mu.uploads[handle] = &upload{name: name, token: d.Token}
	return handle, nil
}

// Fill implements [ufs.Changer].
func (u *UFS) Fill(ctx context.Context, name, handle string) (ufs.Filler, error) {
	name, err := u.enter(ctx, "fill", name)
	if err != nil {
		return nil, err
	}
	defer u.mu.Unlock()
	if u.mu.uploads[handle] == nil {
		return nil, failed("fill", name, syscall.ENOENT)
	}
	return &filler{u: u, name: name, handle: handle}, nil
}

type filler struct {
	u      *UFS
	name   string
	data   bytes.Buffer
	ended  bool
	handle string
}

// Write implements io.Writer.
func (f *filler) Write(p []byte) (int, error) {
	if f.ended {
		return 0, failed("write", f.name, syscall.EBADF)
	}
	return f.data.Write(p)
}

// Finish implements [ufs.Filler].
func (f *filler) Finish(ctx context.Context) (string, error) {
	const op = "finish"
	if f.ended {
		return "", failed(op, f.name, syscall.EBADF)
	}
	f.ended = true
	if _, err := f.u.enter(ctx, op, f.name); err != nil {
		return "", err
	}
	defer f.u.mu.Unlock()
	up := f.u.mu.uploads[f.handle]
	if up == nil {
		return "", failed(op, f.name, syscall.ENOENT)
	}
	up.data, up.filled = f.data.Bytes(), true
	return f.handle, nil
}

// Abort implements [ufs.Filler].
func (f *filler) Abort() { f.ended = true }

// Complete implements [ufs.Changer].
func (u *UFS) Complete(ctx context.Context, d ufs.Draft, handle, _ string) (ufs.Info, error) {
	return u.complete(ctx, d, handle, false)
}

// complete gives an upload its name. bound says that it cannot get another one than it was begun for.
func (u *UFS) complete(ctx context.Context, d ufs.Draft, handle string, bound bool) (info ufs.Info, err error) {
	const op = "complete"
	if d.Name, err = u.enter(ctx, op, d.Name); err != nil {
		return info, err
	}
	defer u.mu.Unlock()
	up := u.mu.uploads[handle]
	info, err = u.landedLocked(op, d)
	if err != nil && up != nil && up.filled && (!bound || up.staged != "" || up.name == d.Name) {
		info, err = u.placeLocked(op, d, up.data)
	}
	if err == nil {
		u.cancelLocked("", handle)
	}
	return info, err
}

// Landed implements [ufs.Changer].
func (u *UFS) Landed(ctx context.Context, d ufs.Draft, _ string) (info ufs.Info, err error) {
	if d.Name, err = u.enter(ctx, "stat", d.Name); err != nil {
		return info, err
	}
	defer u.mu.Unlock()
	return u.landedLocked("stat", d)
}

func (u *UFS) landedLocked(op string, d ufs.Draft) (ufs.Info, error) {
	if n := u.mu.nodes[d.Name]; n.token != "" && n.token == d.Token {
		return describe(d.Name, n), nil
	}
	return ufs.Info{}, failed(op, d.Name, syscall.ENOENT)
}

// Cancel implements [ufs.Changer].
func (u *UFS) Cancel(ctx context.Context, d ufs.Draft, handle string) error {
	if _, err := u.enter(ctx, "cancel", d.Name); err != nil {
		return err
	}
	defer u.mu.Unlock()
	u.cancelLocked(d.Token, handle)
	return nil
}

// cancelLocked forgets the upload with a handle, or without one those with a token.
func (u *UFS) cancelLocked(token, handle string) {
	for key, up := range u.mu.uploads {
		if key != handle && (handle != "" || token == "" || up.token != token) {
			continue
		}
		delete(u.mu.uploads, key)
		if up.staged != "" {
			delete(u.mu.nodes, up.staged)
		}
	}
}

var _ ufs.Splicer = (*filler)(nil)

// Splice implements [ufs.Splicer].
func (f *filler) Splice(ctx context.Context, from ufs.Object, off, n int64) error {
	body, err := f.u.Open(ctx, from.Name, from.Version, off, n)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(f, body)
	return err
}

// Skip implements [ufs.Splicer].
func (f *filler) Skip(n int64) error {
	if n < 0 {
		return failed("skip", f.name, syscall.EINVAL)
	}
	_, err := f.Write(make([]byte, n))
	return err
}
