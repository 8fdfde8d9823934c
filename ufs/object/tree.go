package object

import (
	"context"
	"iter"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// CopyTree copies a directory as [UFS.MoveDir] does, but replaces copies that are out of date. See [ufs.Trees].
func (u *UFS) CopyTree(ctx context.Context, from, to string, next func(done int) error) (newest time.Time, err error) {
	const op = "rename"
	if from, err = u.enterTarget(ctx, op, from); err != nil {
		return newest, err
	}
	if to, err = u.enterTarget(ctx, op, to); err != nil {
		return newest, err
	}
	if err := next(0); err != nil {
		return newest, err
	}
	var mu sync.Mutex
	count, err := u.eachPair(ctx, u.pairs(ctx, op, from, to, targetSide), func(ctx context.Context, p pair) error {
		if ufs.IsStaged(ufs.Base(p.rest)) {
			return nil
		}
		mu.Lock()
		if p.source.modified.After(newest) {
			newest = p.source.modified
		}
		mu.Unlock()
		switch {
		case !p.taken || p.marker():
			return u.copyPair(ctx, op, from, to, p)
		case isCopy(p.target.object(), p.source.object()):
			return nil
		}
		return u.copyAny(ctx, op, from+"/"+p.rest, ufs.Object{Name: to + "/" + p.rest, Version: u.pinOf(p.target.object()).version()})
	}, next)
	if err == nil && count == 0 {
		err = u.mark(ctx, to)
	}
	return newest, err
}

// isCopy says whether one object was copied from another as that is now, and nobody else has the name.
func isCopy(copied, o store.Object) bool {
	return copied.Size == o.Size && (o.ETag != "" && copied.ETag == o.ETag || copied.LastModified.After(o.LastModified))
}

// RemoveTree removes a directory with what is in it. See [ufs.Trees].
func (u *UFS) RemoveTree(ctx context.Context, name string, newest time.Time, hidden bool, next func(done int) error) error {
	const op = "remove"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if err := next(0); err != nil {
		return err
	}
	r := &removals{u: u, ctx: ctx, op: op, dir: name, next: next}
	for o, err := range u.removable(ctx, op, name, hidden) {
		if err == nil && (newest.IsZero() || !o.LastModified.Truncate(time.Second).After(newest)) {
			err = r.add(o.Key)
		}
		if err != nil {
			return err
		}
	}
	if err := r.flush(); err != nil {
		return err
	}
	if _, err := u.removeMarkers(ctx, op, name, r, true); err != nil {
		return err
	}
	if err := u.removeFolderMarker(ctx, op, name); err != nil {
		return err
	}
	return u.keepParent(ctx, op, name)
}

// removable yields the objects of a directory; unless hidden, only those that a listing shows.
func (u *UFS) removable(ctx context.Context, op, name string, hidden bool) iter.Seq2[store.Object, error] {
	folder := u.folder(name)
	return func(yield func(store.Object, error) bool) {
		if hidden {
			for o, err := range u.keys(ctx, op, name, folder) {
				if (err != nil || !strings.HasSuffix(o.Key, "/")) && !yield(o, err) {
					return
				}
			}
			return
		}
		for info, err := range u.ListAll(ctx, name) {
			if ufs.Errno(err) == syscall.ENOENT {
				return
			}
			if (err != nil || !info.Dir && info.Omitted == nil) && !yield(store.Object{Key: folder + info.Name, LastModified: info.ModTime}, err) {
				return
			}
		}
	}
}

// removeMarkers removes the markers in a directory below which nothing else is left and, if staged, what waits for a name. It
// says how many objects stay.
func (u *UFS) removeMarkers(ctx context.Context, op, name string, r *removals, staged bool) (kept int, err error) {
	type marker struct{ key, folder string } // a mark stays and goes with the directory that it is in
	var open []marker                        // each within the one before
	stays := ""                              // the last key that does
	leave := func(key string) (err error) {
		for last := len(open) - 1; err == nil && last >= 0 && !strings.HasPrefix(key, open[last].folder); last-- {
			err = r.add(open[last].key)
			open = open[:last]
		}
		return err
	}
	for o, err := range u.confirmedKeys(ctx, op, name, u.folder(name), true) {
		if err == nil {
			err = leave(o.Key)
		}
		switch _, marks := folderOf(o); {
		case err != nil:
			return kept, err
		case marks: // what stays in its directory keeps that
			err = r.add(o.Key)
		case isMark(o.Key):
			if folder, _, _ := markOf(o.Key); !strings.HasPrefix(stays, folder) {
				open = append(open, marker{o.Key, folder})
			}
		case strings.HasSuffix(o.Key, "/") && (staged || o.Size == 0):
			open = append(open, marker{o.Key, o.Key})
		case staged && ufs.IsStaged(ufs.Base(o.Key)):
			err = r.add(o.Key)
		default:
			open, kept, stays = open[:0], kept+1, o.Key
		}
		if err != nil {
			return kept, err
		}
	}
	if err := leave("\x00"); err != nil {
		return kept, err
	}
	return kept, r.flush()
}

// removals removes keys by the thousand.
type removals struct {
	u    *UFS
	ctx  context.Context
	op   string
	dir  string // that the keys are in
	next func(done int) error

	gone []store.Object
	done int
}

func (r *removals) add(key string) error {
	r.gone = append(r.gone, store.Object{Key: key})
	if len(r.gone) < mostKeys {
		return nil
	}
	return r.flush()
}

func (r *removals) flush() error {
	r.u.noteVacated(r.dir, r.gone...)
	if err := r.u.removeKeys(r.ctx, r.op, r.gone); err != nil {
		return err
	}
	r.done += len(r.gone)
	r.gone = r.gone[:0]
	return r.next(r.done)
}
