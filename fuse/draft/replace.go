package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

// A file that was written as a whole does not depend on what its under file system had. If that is replaced meanwhile, the masters have no
// file to patch. All bytes are then published at the path, as another file.

// errReplaced says that this is needed.
var errReplaced = fmt.Errorf("the file was replaced in its under file system: %w", syscall.ESTALE)

// publishWhole publishes all bytes of the file.
func (f *File) publishWhole(ctx context.Context, path string) error {
	err := f.replace(ctx, path, true)
	if errors.Is(err, errors.ErrUnsupported) { // the masters keep no content now
		err = f.replace(ctx, path, false)
	}
	return err
}

// replace makes a version of all bytes. With inline, those of a small file go along.
func (f *File) replace(ctx context.Context, path string, inline bool) error {
	p := client.Publication{
		Path: cmp.Or(path, f.info.Path), Over: client.OverThisFile, Mode: f.info.Mode, Modified: f.time, Changed: f.status, Default: f.files.opts.Type, Quiet: f.stage == unfinished,
	}
	all := extent.Spans{{To: f.size()}}
	bytes, err := f.send(ctx, reader{ctx, f}, all, inline)
	if errors.Is(err, syscall.ESTALE) && f.readSent(ctx, p.Path) {
		bytes, err = f.send(ctx, reader{ctx, f}, all, inline)
	}
	if err != nil {
		return err
	}
	p.Replaces, p.Written, p.Content = f.info.ID, client.Info{ID: bytes.ID, Length: bytes.Size}, bytes.Content
	before, mayReplace := f.sent, f.whole && path != ""
	f.sent, f.fillings = bytes.ID, f.fillings.without(bytes.ID)
	f.noteIfPossible()
	var info client.Info
	f.unlocked(func() {
		if info, err = f.files.fs.Publish(ctx, p); errors.Is(err, syscall.ESTALE) || errors.Is(err, syscall.ENOENT) {
			info, err = f.files.resolve(ctx, p, before, mayReplace, err)
		}
	})
	switch {
	case errors.Is(err, errors.ErrUnsupported): // it is known that this one is not published
		f.sent = before
	case errors.Is(err, syscall.EIDRM):
		f.step(lostName)
		return nil
	case err == nil:
		f.step(publishedLast)
		f.settle(info, noEnd, false)
	}
	return err
}

// readSent has the file be read from what an earlier process published, if that was killed before it could note so: the version before is gone,
// and what was written since is here.
func (f *File) readSent(ctx context.Context, path string) bool {
	if f.sent == 0 {
		return false
	}
	var now client.Info
	var err error
	if f.unlocked(func() { now, err = f.files.fs.Stat(ctx, path, client.StatOptions{}) }); err != nil || now.ID != f.sent {
		return false
	}
	f.useVersion(now)
	return true
}

// resolve publishes a file that is not at its path any more; EIDRM if nothing is. What is there may be what an earlier try published, of
// which no answer came.
func (x *Files) resolve(ctx context.Context, p client.Publication, earlier int64, mayReplace bool, why error) (client.Info, error) {
	now, err := x.fs.Stat(ctx, p.Path, client.StatOptions{})
	switch {
	case errors.Is(err, syscall.ENOENT):
		return client.Info{}, syscall.EIDRM
	case err != nil:
		return client.Info{}, err
	case earlier != 0 && now.ID == earlier:
		p.Replaces = earlier
		return x.fs.Publish(ctx, p)
	case !mayReplace:
		return client.Info{}, why
	}
	p.Over, p.Quiet = client.OverAnyFile, false
	return x.fs.Publish(ctx, p)
}
