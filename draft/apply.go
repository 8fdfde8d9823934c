package draft

import (
	"context"
	"errors"
	"syscall"

	"goosefs/client"
)

// Most patches are right for any version. The others name the version that they were fitted to, and are fitted again if the file has
// another by then. Their bytes are sent only once.

// applyInOrder is [File.apply] for a patch that may depend on the latest version.
func (f *File) applyInOrder(ctx context.Context, p client.Patch, d *doubt, why occasion) (done client.Patched, err error) {
	if p.Exact {
		return f.apply(ctx, p, d)
	}
	latest := f.latest()
	for range patchTries {
		var fitted client.Patch
		if fitted, err = f.fit(ctx, p, latest, why); err == nil {
			done, err = f.apply(ctx, fitted, d)
		}
		if !errors.Is(err, syscall.ESTALE) {
			break
		}
		var unknown error
		if f.unlocked(func() { latest, unknown = f.files.fs.Find(ctx, p.Number) }); unknown != nil {
			break
		}
		f.observe(latest)
		if f.orderAgainst(latest); f.emptying.overtaken {
			return done, errOvertaken
		}
	}
	return done, err
}

// fit gives a patch its condition, if it needs one.
func (f *File) fit(ctx context.Context, p client.Patch, latest client.Info, why occasion) (_ client.Patch, err error) {
	switch {
	case f.wouldErase(latest):
		p.Exact, p.Base = true, f.AnewAt
	case endsInside(p, latest):
		p.Cut, p.WasEmpty, p.Base = nil, false, latest.Revision
		p.Replaces, err = f.compare(ctx, p, latest, why)
	}
	return p, err
}
