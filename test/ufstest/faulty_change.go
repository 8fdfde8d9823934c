package ufstest

import (
	"context"
	"io/fs"
	"syscall"
	"time"

	"goosefs/ufs"
)

// The calls of a [ufs.Changer] meet the faults of these operations:
//
//	PutFile                     create, write, commit
//	Begin; Filler.Write         create; write
//	Splicer.Splice; Skip        write, splice by the source's name; write
//	Filler.Finish; Complete     commit; complete
//	PutDir                      mkdir
//	MoveFile, MoveDir           rename, by the old name
//	RemoveFiles, RemoveDirs     remove, for each name
//	Remove                      remove
//	RemoveMoved                 remove, by the old name
//	Landed, Moved               stat
//	Fill, Cancel, SetAttributes fill, cancel, setattr
//
// They answer EROFS if the inner UFS is no Changer. A FaultyUFS has no links.

var (
	_ ufs.Changer    = (*FaultyUFS)(nil)
	_ ufs.Attributer = (*FaultyUFS)(nil)
)

// changer is the inner UFS, unless one of the operations fails.
func (f *FaultyUFS) changer(name string, ops ...string) (ufs.Changer, error) {
	for _, op := range ops {
		if err := f.fail(op, name); err != nil {
			return nil, err
		}
	}
	c, able := f.inner.(ufs.Changer)
	if !able {
		return nil, wrap(ops[0], name, syscall.EROFS)
	}
	return c, nil
}

// Copies implements [ufs.Changer].
func (f *FaultyUFS) Copies() bool {
	c, able := f.inner.(ufs.Changer)
	return able && c.Copies()
}

// PutFile implements [ufs.Changer].
func (f *FaultyUFS) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	c, err := f.changer(d.Name, "create", "write", "commit")
	if err != nil {
		return ufs.Info{}, err
	}
	return c.PutFile(ctx, d, content)
}

// Begin implements [ufs.Changer].
func (f *FaultyUFS) Begin(ctx context.Context, d ufs.Draft) (string, error) {
	c, err := f.changer(d.Name, "create")
	if err != nil {
		return "", err
	}
	return c.Begin(ctx, d)
}

// Fill implements [ufs.Changer].
func (f *FaultyUFS) Fill(ctx context.Context, name, upload string) (ufs.Filler, error) {
	c, err := f.changer(name, "fill")
	if err != nil {
		return nil, err
	}
	inner, err := c.Fill(ctx, name, upload)
	if err != nil {
		return nil, err
	}
	w := &faultyFiller{Filler: inner, f: f, name: name}
	if s, able := inner.(ufs.Splicer); able {
		return faultySplicer{w, s}, nil
	}
	return w, nil
}

type faultyFiller struct {
	ufs.Filler
	f    *FaultyUFS
	name string
}

// Write implements io.Writer.
func (w *faultyFiller) Write(p []byte) (int, error) {
	if err := w.f.fail("write", w.name); err != nil {
		return 0, err
	}
	return w.Filler.Write(p)
}

// Finish implements [ufs.Filler].
func (w *faultyFiller) Finish(ctx context.Context) (string, error) {
	if err := w.f.fail("commit", w.name); err != nil {
		w.Abort()
		return "", err
	}
	return w.Filler.Finish(ctx)
}

// faultySplicer is a faultyFiller whose inner filler is a [ufs.Splicer].
type faultySplicer struct {
	*faultyFiller
	inner ufs.Splicer
}

// Splice implements [ufs.Splicer].
func (w faultySplicer) Splice(ctx context.Context, from ufs.Object, off, n int64) error {
	if err := w.f.fail("write", w.name); err != nil {
		return err
	}
	if err := w.f.fail("splice", from.Name); err != nil {
		return err
	}
	return w.inner.Splice(ctx, from, off, n)
}

// Skip implements [ufs.Splicer].
func (w faultySplicer) Skip(n int64) error {
	if err := w.f.fail("write", w.name); err != nil {
		return err
	}
	return w.inner.Skip(n)
}

// Complete implements [ufs.Changer].
func (f *FaultyUFS) Complete(ctx context.Context, d ufs.Draft, upload, receipt string) (ufs.Info, error) {
	c, err := f.changer(d.Name, "complete")
	if err != nil {
		return ufs.Info{}, err
	}
	return c.Complete(ctx, d, upload, receipt)
}

// Landed implements [ufs.Changer].
func (f *FaultyUFS) Landed(ctx context.Context, d ufs.Draft, receipt string) (ufs.Info, error) {
	c, err := f.changer(d.Name, "stat")
	if err != nil {
		return ufs.Info{}, err
	}
	return c.Landed(ctx, d, receipt)
}

// Cancel implements [ufs.Changer].
func (f *FaultyUFS) Cancel(ctx context.Context, d ufs.Draft, upload string) error {
	c, err := f.changer(d.Name, "cancel")
	if err != nil {
		return err
	}
	return c.Cancel(ctx, d, upload)
}

// PutDir implements [ufs.Changer].
func (f *FaultyUFS) PutDir(ctx context.Context, name string, mode fs.FileMode) error {
	c, err := f.changer(name, "mkdir")
	if err != nil {
		return err
	}
	return c.PutDir(ctx, name, mode)
}

// MoveFile implements [ufs.Changer].
func (f *FaultyUFS) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	c, err := f.changer(from.Name, "rename")
	if err != nil {
		return ufs.Info{}, err
	}
	return c.MoveFile(ctx, from, to)
}

// Moved implements [ufs.Changer].
func (f *FaultyUFS) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	c, err := f.changer(to, "stat")
	if err != nil {
		return ufs.Info{}, err
	}
	return c.Moved(ctx, to, v)
}

// MoveDir implements [ufs.Changer].
func (f *FaultyUFS) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	c, err := f.changer(from, "rename")
	if err != nil {
		return err
	}
	return c.MoveDir(ctx, from, to, step)
}

// RemoveMoved implements [ufs.Changer].
func (f *FaultyUFS) RemoveMoved(ctx context.Context, from, to string, step ufs.Step) (int, error) {
	if !f.Copies() {
		return 0, nil
	}
	c, err := f.changer(from, "remove")
	if err != nil {
		return 0, err
	}
	return c.RemoveMoved(ctx, from, to, step)
}

// RemoveFiles implements [ufs.Changer].
func (f *FaultyUFS) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	return removeSome(f, files, func(o ufs.Object) string { return o.Name }, func(c ufs.Changer, rest []ufs.Object) []error { return c.RemoveFiles(ctx, rest) })
}

// RemoveDirs implements [ufs.Changer].
func (f *FaultyUFS) RemoveDirs(ctx context.Context, names []string) []error {
	return removeSome(f, names, func(name string) string { return name }, func(c ufs.Changer, rest []string) []error { return c.RemoveDirs(ctx, rest) })
}

// removeSome passes on, in one call, the removals that meet no fault.
func removeSome[T any](f *FaultyUFS, all []T, name func(T) string, remove func(ufs.Changer, []T) []error) []error {
	errs := make([]error, len(all))
	var rest []T
	var at []int
	for i, one := range all {
		if _, errs[i] = f.changer(name(one), "remove"); errs[i] == nil {
			rest, at = append(rest, one), append(at, i)
		}
	}
	if len(rest) > 0 {
		for j, err := range remove(f.inner.(ufs.Changer), rest) {
			errs[at[j]] = err
		}
	}
	return errs
}

// SetAttributes implements [ufs.Attributer]. Where the inner UFS keeps none, it changes nothing.
func (f *FaultyUFS) SetAttributes(ctx context.Context, o ufs.Object, mode *fs.FileMode, modified time.Time) (ufs.Info, error) {
	c, err := f.changer(o.Name, "setattr")
	if err != nil {
		return ufs.Info{}, err
	}
	if a, able := f.inner.(ufs.Attributer); able {
		return a.SetAttributes(ctx, o, mode, modified)
	}
	if o.Version != "" {
		return c.Moved(ctx, o.Name, o.Version)
	}
	return f.inner.Stat(ctx, o.Name)
}

// Remove implements [ufs.Changer].
func (f *FaultyUFS) Remove(ctx context.Context, name string) error {
	c, err := f.changer(name, "remove")
	if err != nil {
		return err
	}
	return c.Remove(ctx, name)
}
