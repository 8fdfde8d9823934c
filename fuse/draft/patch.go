package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/internal/wire"
)

const (
	mostSpans  = 2048 // of one patch
	patchTries = 16   // while others change the file in ways that a patch must not overlook
	pageTries  = 256  // the same for shared pages, which many hosts may publish at once
)

// doubt is a patch that has been sent. Until the masters answer, nobody knows whether it was applied. Appended bytes must not come twice,
// so it is sent again as it is: its id makes it happen once.
type doubt struct {
	client.Patch
	UpTo   int64 // it has all changes below this offset
	Inline bool  // its bytes go along
}

// patch publishes the changes as patches: usually one. [errReplaced] says to publish the file as a whole.
func (f *File) patch(ctx context.Context, path string, why occasion) error {
	upTo, short := f.turn.frozen, wire.RoomShortage{}
	var failing time.Time // since when
	for try := 1; f.stage != removed && (f.doubt != nil || f.Dirty); try++ {
		err := f.patchOnce(ctx, upTo, why)
		failing = cmp.Or(failing, time.Now())
		switch {
		case err == nil:
			try, short, failing = 1, wire.RoomShortage{}, time.Time{}
		case isNoRoom(err) && f.awaitRoom(ctx, &short), f.awaitBucket(ctx, failing):
			try--
		case errors.Is(err, syscall.EIDRM):
			f.step(lostName)
		case errors.Is(err, syscall.ENOENT):
			return f.gone(ctx, path)
		case try >= patchTries && len(f.Unchanged) == 0, try >= pageTries, errors.Is(err, errOvertaken):
			return err
		case errors.Is(err, errShared):
		case errors.Is(err, syscall.ESTALE):
			if err := f.lookAgain(ctx); err != nil {
				return err
			}
		case errors.Is(err, syscall.E2BIG):
		default:
			return err
		}
		if why == timed && err == nil {
			break
		}
	}
	return nil
}

// patchOnce sends one patch with changes below an offset, or the one that is in doubt.
func (f *File) patchOnce(ctx context.Context, upTo int64, why occasion) error {
	repeated := f.doubt != nil
	if !repeated {
		if err := f.prepare(ctx, upTo); err != nil {
			return err
		}
	}
	d := f.doubt
	p := d.Patch
	p.Default, p.Open, p.Unasked = f.files.opts.Type, why != closing, why >= placing || len(f.Written.Within(d.UpTo, noEnd)) > 0
	p.Timed, p.Withholding = why == timed && !repeated, f.withholding(why)
	done, err := f.applyInOrder(ctx, p, d, why)
	if repeated && errors.Is(err, syscall.EAGAIN) {
		done, err = f.applied(ctx, p, err)
	}
	if refused(err) || p.Early != nil && errors.Is(err, syscall.EEXIST) { // a conflict of a file that goes through
		f.doubt = nil
		f.noteIfPossible()
		if p.Early != nil && f.uploadRefused(p.Early, err) {
			f.beginPieces()
			return f.patchOnce(ctx, upTo, why)
		}
		if !d.Inline && p.Bytes.Size > 0 {
			go f.unfill(p.Bytes.ID, p.Bytes.Size)
		}
	}
	if err != nil {
		return err
	}
	whole := f.kept(f.info.Length) == 0 || f.space.withheld
	f.patched(done, d)
	f.space.withheld = whole && done.Unfinished && p.Withholding != client.NotWithheld
	if f.closedAt = (time.Time{}); done.Unfinished {
		f.noteWithholding(p.Withholding, publishedOpen)
	}
	f.compact(ctx, done)
	return done.Unstored
}

// refused says whether an error is the masters' own answer, so that nothing was applied.
func refused(err error) bool {
	return slices.ContainsFunc([]syscall.Errno{
		syscall.ENOENT, syscall.EIDRM, syscall.ENODATA, syscall.ESTALE, syscall.E2BIG, syscall.EFBIG, syscall.ENOTSUP, syscall.EDQUOT, syscall.ENOSPC,
		syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.EINVAL, syscall.EBUSY, syscall.EAGAIN, syscall.ENOLCK,
	}, func(errno syscall.Errno) bool { return errors.Is(err, errno) })
}

// prepare brings the bytes of a patch on their way, and notes it as in doubt.
func (f *File) prepare(ctx context.Context, upTo int64) (err error) {
	if f.orderAgainst(f.latest()); f.emptying.overtaken {
		return errOvertaken
	}
	for f.upload.GoesThrough() {
		if err := f.prepareThrough(ctx); err != nil || f.doubt != nil {
			return err
		}
		f.beginPieces()
	}
	if upTo, err = f.nextPiece(ctx, min(upTo, f.size())); err != nil {
		return err
	}
	f.dropUnchanged()
	p, spans := f.changes.patch(f.info, upTo)
	p.Modified, p.Changed, p.Rewrite = f.time, f.status, f.rewrites(f.latest().Revision)
	var from io.ReaderAt = f.checked()
	if len(p.Writes) > mostSpans || len(f.Unchanged) > 0 { // the gaps are written too, as they are in this very revision
		p.Writes, p.Exact, p.Base = extent.Spans(p.Writes).Joined(mostSpans), true, f.info.Revision
		spans, from = append(slices.Clone(p.Writes), spans.Within(*cmp.Or(f.Tail, &upTo), upTo)...), reader{ctx, f}
	}
	if p.Bytes, err = f.send(ctx, from, spans, !p.Exact); err != nil {
		return err
	}
	p.Early = f.takeUpload(f.Written.Common(p.Writes))
	f.doubt = &doubt{Patch: p, UpTo: upTo, Inline: len(p.Bytes.Content) > 0}
	f.noteIfPossible()
	return nil
}

// apply has the masters apply a patch. If they say that they need the file's other bytes in the cache, it brings those there first.
func (f *File) apply(ctx context.Context, p client.Patch, d *doubt) (done client.Patched, err error) {
	if d.Inline && len(p.Bytes.Content) == 0 { // an earlier process has sent it
		p.Bytes.Content = make([]byte, p.Bytes.Size)
		if _, err := newSpanReader(f.checked(), f.Written.Within(f.SentTo, d.UpTo)).ReadAt(p.Bytes.Content, 0); err != nil {
			return done, err
		}
	}
	x, at := f.files, f.info.Path
	f.unlocked(func() {
		for range patchTries {
			if done, err = x.fs.Patch(ctx, at, p); !errors.Is(err, syscall.ENODATA) {
				return
			}
			if failed := x.cacheBase(ctx, p); failed != nil && !errors.Is(failed, syscall.ESTALE) {
				err = fmt.Errorf("%w: %w", failed, syscall.ENODATA)
				return
			}
		}
	})
	return done, err
}

// applied is the answer to a patch in doubt whose id is used.
func (f *File) applied(ctx context.Context, p client.Patch, why error) (done client.Patched, err error) {
	f.unlocked(func() { done.Info, err = f.files.fs.Find(ctx, p.Number) })
	if err == nil && done.Revision <= p.Base { // the id has expired instead
		err = why
	}
	done.Unfinished = true
	return done, err
}

// patched takes note of the version that a patch has made.
func (f *File) patched(done client.Patched, d *doubt) {
	expected := max(f.kept(f.info.Length), f.Least, f.Written.Within(0, d.UpTo).End())
	foreign := f.Behind || done.Revision != f.info.Revision+1 || d.Base != f.info.Revision || done.Length != expected
	f.doubt, f.fillings = nil, f.fillings.without(d.Bytes.ID)
	f.step(eventOf(done))
	if foreign && f.Tail != nil && f.Written.End() > d.UpTo {
		f.Behind, f.SentTo, f.Edited = true, d.UpTo, false
		f.observe(done.Info)
		f.noteIfPossible()
		return
	}
	f.settle(done.Info, d.UpTo, foreign)
}

func eventOf(done client.Patched) event {
	if done.Unfinished || done.Unstored != nil {
		return publishedOpen
	}
	return publishedLast
}

// lookAgain uses the version that the file has now, for a patch that needs all of it as it is.
func (f *File) lookAgain(ctx context.Context) (err error) {
	var info client.Info
	number := f.info.FileNumber()
	if f.unlocked(func() { info, err = f.files.fs.Find(ctx, number) }); err != nil {
		return err
	}
	if f.Tail != nil && (f.kept(info.Length) != f.kept(f.info.Length) || f.supersededBy(info)) {
		return fmt.Errorf("%s was changed in too many places, and appended to, while another host changed its length: %w", info.Path, syscall.ESTALE)
	}
	if f.supersededBy(info) {
		f.dropCut()
	}
	f.adopt(info, info.Revision != f.info.Revision)
	return nil
}

// gone is for a file that the masters know no more: it was not retained, or its under file system has changed.
func (f *File) gone(ctx context.Context, path string) (err error) {
	if err := f.refusal(); err != nil {
		return err
	}
	at := cmp.Or(path, f.info.Path)
	f.unlocked(func() { _, err = f.files.fs.Stat(ctx, at, client.StatOptions{}) })
	switch {
	case errors.Is(err, syscall.ENOENT) && f.files.session != nil: // a client's removal would have kept it
		return fmt.Errorf("%s was removed from its under file system while it was written here: %w", at, syscall.ESTALE)
	case errors.Is(err, syscall.ENOENT):
		f.step(lostName)
		return nil
	case err != nil:
		return err
	case (f.whole && path != "" || f.sent != 0) && f.doubt == nil && !f.Behind:
		return errReplaced
	}
	return fmt.Errorf("%s was replaced in its under file system while it was changed here: %w", at, syscall.ESTALE)
}
