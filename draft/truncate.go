package draft

import (
	"context"
	"errors"
	"time"
)

// Truncate makes the file so long: it loses what is behind, or gets zeros.
func (f *File) Truncate(length int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.newer != nil && length > 0 { // the length counts in what others have published
		if err := f.makeWay(context.Background()); err != nil {
			return err
		}
	}
	if err := f.awaitResizable(length); err != nil {
		return err
	}
	if length == 0 {
		f.endUpload()
		f.Anew, f.AnewAt, f.emptying = true, f.latest().Revision, emptying{began: time.Now()}
		f.whole, f.mapped, f.rewriting = true, false, &rewriting{}
	}
	if length == f.size() && f.Cut == nil {
		return nil
	}
	return f.setLength(length)
}

// Extend gives the file zeros up to a length, if it is shorter. It takes nothing away, whatever others write meanwhile.
func (f *File) Extend(length int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.awaitResizable(length); err != nil || length <= f.size() {
		return err
	}
	return f.setLength(length)
}

// ShareCut is [File.Share] of a file that has lost a part of its published bytes. At a later time that would also cut off what others have
// written meanwhile. A file that has lost all of them waits for its new contents.
func (f *File) ShareCut(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Cut == nil || *f.Cut == 0 {
		return nil
	}
	if err := f.publish(ctx, "", shortening); !errors.Is(err, errReplaced) {
		return err
	}
	return nil
}

// awaitResizable returns when nothing is being published, and the appended bytes below a length have their place.
func (f *File) awaitResizable(length int64) error {
	for f.awaitTurn(); f.stage != removed && (f.Behind || f.doubt != nil || f.Tail != nil && length > *f.Tail || length > 0 && f.isReleased(length, noEnd)); f.awaitTurn() {
		if err := f.publish(context.Background(), "", placing); err != nil {
			return err
		}
	}
	if f.Tail != nil && length > *f.Tail {
		return f.moveTail()
	}
	return nil
}

func (f *File) setLength(length int64) error {
	was := f.size()
	f.touch()
	f.upload.Change(min(length, was), noEnd)
	f.resize(length, was)
	f.countCut(was)
	switch f.catchUp(); {
	case f.Cut == nil:
	case *f.Cut >= f.info.Length && f.newer == nil: // it takes only bytes that were written here
		f.Cut = nil
	case *f.Cut > 0:
		f.Anew = false
	}
	f.given.have = f.given.have.Cut(length)
	f.sums.cut(length)
	f.sendAhead(length)
	f.showUpload()
	err := f.note()
	if f.data != nil {
		err = errors.Join(err, f.data.Truncate(length))
	}
	return err
}
