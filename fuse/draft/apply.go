package draft

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"goosefs/internal/client"
)

// Most patches are right for any version. The others name the version that they were fitted to, and are fitted again if the file has
// another by then. Their bytes are sent only once.

var errShared = fmt.Errorf("other hosts keep writing to the same pages: %w", syscall.ESTALE)

// applyInOrder is [File.apply] for a patch that may depend on the latest version.
func (f *File) applyInOrder(ctx context.Context, p client.Patch, d *doubt, why occasion) (done client.Patched, err error) {
	if p.Exact {
		return f.apply(ctx, p, d)
	}
	latest := f.latest()
	for try := 1; try <= patchTries; try++ {
		var fitted client.Patch
		if fitted, err = f.fit(ctx, p, latest, why, try == patchTries); err == nil {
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
		if len(f.Unchanged) > 0 {
			return done, errShared
		}
	}
	return done, err
}

// fit gives a patch its condition, if it needs one. In the last try, whole pages need none: so many other patches have left them alone.
func (f *File) fit(ctx context.Context, p client.Patch, latest client.Info, why occasion, last bool) (_ client.Patch, err error) {
	switch {
	case len(f.Unchanged) > 0: // it only asks whether an earlier try was applied
		p.Exact, p.Base = true, -1
	case f.wouldErase(latest):
		p.Exact, p.Base = true, f.AnewAt
	case endsInside(p, latest):
		p.Cut, p.WasEmpty, p.Base = nil, false, latest.Revision
		p.Replaces, err = f.compare(ctx, p, latest, why)
	case len(f.OnlyMapped) > 0 && !last:
		if p.Exact, p.Base = true, latest.Revision; f.Anew {
			p.Cut, p.WasEmpty = nil, false
		}
	}
	return p, err
}
