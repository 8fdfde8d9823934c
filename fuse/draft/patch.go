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
		spans, from = append(slices.Clone(p.Writes), spans.Within(*cmp.Or(f.Tail, &upTo), upTo)...), reader{ctx, &f.localFile}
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
	bytes, err := f.send(ctx, reader{ctx, &f.localFile}, all, inline)
	if errors.Is(err, syscall.ESTALE) && f.readSent(ctx, p.Path) {
		bytes, err = f.send(ctx, reader{ctx, &f.localFile}, all, inline)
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
