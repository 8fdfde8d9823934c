package draft

import (
	"context"
	"errors"
	"time"

	"goosefs/internal/client"
)

// A program waits for a copy in the bucket, which takes a few round trips. So a short file is copied through the cache.
const (
	shortCopy       = 1 << 20
	shortCachedCopy = 8 << 20
)

// copiedInSource reports whether the source should be asked to copy a version. Only the masters know whether it has the bytes: a file
// shows as pending during a rename, too.
func copiedInSource(info client.Info) bool {
	return !info.Dir && !info.Gone && info.Length > shortCopy && (info.Percent < 100 || info.Length > shortCachedCopy)
}

// storedCopy has the ids of two versions with the same bytes.
type storedCopy struct{ original, made int64 }

// CopyFrom writes n bytes of another file at the offset that they have there, and moves none of them. That works for all of a persisted
// file, if this one is empty, and counts as [File.Sync]. [errors.ErrUnsupported] says that the caller has to read and write the bytes.
//
// split says that the kernel has shortened the request, as it does above 4 GiB. The first one then copies all, and an unpublished
// truncation hides the rest until later requests have asked for it.
func (f *File) CopyFrom(ctx context.Context, number, off, n int64, split bool) error {
	f.mu.RLock()
	possible := off == f.size() && (off == 0 && n > shortCopy || off > 0 && f.copied.made == f.info.ID)
	f.mu.RUnlock()
	if other := f.files.Number(number); !possible || other != nil && other.hasChanges() {
		return errors.ErrUnsupported
	}
	from, err := f.files.fs.Find(ctx, number)
	if err != nil || !copiedInSource(from) || off+n > from.Length || off+n < from.Length && !split {
		return errors.ErrUnsupported
	}
	f.mu.Lock()
	done := f.takeTurn(false)
	err = f.underLock(ctx, func(ctx context.Context) error { return f.copyInTurn(ctx, from, off, off+n) })
	done()
	f.mu.Unlock()
	if tell := f.files.published; tell != nil && err == nil {
		tell(f)
	}
	return err
}

func (f *File) hasChanges() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.Dirty
}

func (f *File) copyInTurn(ctx context.Context, from client.Info, off, end int64) (err error) {
	if off != f.size() || off != f.kept(f.info.Length) || !f.onlyTruncated() || off > 0 && f.copied != (storedCopy{from.ID, f.info.ID}) {
		return errors.ErrUnsupported
	}
	info := f.info
	if off == 0 {
		if f.unlocked(func() { info, err = f.files.fs.CopyStored(ctx, from, info, f.files.opts.Type) }); refused(err) {
			return errors.ErrUnsupported
		} else if err != nil {
			return err
		}
	}
	f.changes, f.rewriting, f.copied = changes{}, nil, storedCopy{from.ID, info.ID}
	f.step(f.noteWithholding(client.NotWithheld, publishedLast))
	if f.adopt(info, false); end < info.Length {
		f.touch(time.Now())
		f.resize(end, info.Length)
	}
	f.noteIfPossible()
	return nil
}

// onlyTruncated reports whether the file is the latest version that is known, or the beginning of that.
func (f *File) onlyTruncated() bool {
	return f.stage != removed && len(f.Written) == 0 && f.transfer == nil && f.upload == nil && f.doubt == nil && f.sent == 0 && f.newer == nil && !f.Behind &&
		!f.emptying.overtaken
}
