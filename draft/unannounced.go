package draft

import (
	"context"
	"errors"
	"syscall"

	"goosefs/client"
)

// A process up to release 0.6 kept new files from the masters for a moment, by itself. The process that takes over announces those.

// Unannounced reports whether an older process has left the file without telling the masters of it.
func (f *File) Unannounced() bool { return f.unannounced.Load() != nil }

// Announce tells the masters of all such files. What they refuse is an error of [File.Publish].
func (x *Files) Announce(ctx context.Context) { _ = x.AnnounceIn(ctx, 0) }

// AnnounceIn is Announce for the files of one directory, by its id, or of all if that is 0. It says what the masters refuse.
func (x *Files) AnnounceIn(ctx context.Context, directory int64) (err error) {
	for _, f := range x.openFiles() {
		if as := f.unannounced.Load(); as != nil && (directory == 0 || as.Directory == directory) {
			f.mu.Lock()
			done := f.takeTurn(true)
			err = errors.Join(err, f.announce(ctx))
			done()
			f.mu.Unlock()
		}
	}
	return err
}

// announce makes such a file, in its turn.
func (f *File) announce(ctx context.Context) (err error) {
	as := f.unannounced.Load()
	if as == nil {
		return nil
	}
	p := f.files.creation(f.info.Path, client.Info{ID: f.number}, *as)
	p.Directory, p.Claim, p.Modified = as.Directory, as.Claim, f.time
	var info client.Info
	f.unlocked(func() { info, err = f.files.fs.Publish(ctx, p) })
	if err == nil {
		f.useVersion(info)
	} else if !errors.Is(err, syscall.EAGAIN) { // which says that the older process has done it
		return err
	}
	f.unannounced.Store(nil)
	f.noteIfPossible()
	return nil
}
