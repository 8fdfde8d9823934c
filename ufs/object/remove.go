package object

import (
	"context"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Remove removes an object or an empty directory. What waits in it for a name keeps no directory from being empty.
func (u *UFS) Remove(ctx context.Context, name string) error {
	const op = "remove"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if ufs.IsStaged(ufs.Base(name)) {
		return u.discard(ctx, op, name)
	}
	info, ok, err := u.find(ctx, op, name)
	switch {
	case err != nil:
		return err
	case !ok:
		return u.failed(op, name, syscall.ENOENT, "")
	case info.Dir:
		err = u.removeDir(ctx, op, name)
	default:
		err = u.remove(ctx, op, name)
	}
	if err != nil {
		return err
	}
	return u.keepParent(ctx, op, name)
}

// removeDir removes the marker of a directory that has nothing else.
func (u *UFS) removeDir(ctx context.Context, op, name string) error {
	folder := u.folder(name)
	var staged []string
	var marks []store.Object
	for next, more := (query{prefix: folder}), true; more; {
		var keys []store.Object
		var err error
		if keys, next, more, err = u.page(ctx, op, name, next); err != nil {
			return err
		}
		for _, o := range keys {
			switch rest := strings.TrimPrefix(o.Key, folder); {
			case rest == "":
			case isMark(o.Key):
				marks = append(marks, store.Object{Key: o.Key})
			case ufs.IsStaged(rest):
				staged = append(staged, name+"/"+rest)
			default:
				return u.failed(op, name, syscall.ENOTEMPTY, "")
			}
		}
	}
	for _, one := range staged {
		if err := u.discard(ctx, op, one); err != nil && ufs.Errno(err) != syscall.ENOENT {
			return err
		}
	}
	defer u.markings.forget(func(other string) bool { return other == folder })
	if err := u.removeKeys(ctx, op, marks); err != nil {
		return err
	}
	if err := u.removeFolderMarker(ctx, op, name); err != nil {
		return err
	}
	return u.remove(ctx, op, name+"/")
}

// remove removes one key; that it is not there is fine.
func (u *UFS) remove(ctx context.Context, op, name string) error {
	err := u.do(ctx, op, name, func(ctx context.Context) error {
		return u.store.Remove(ctx, u.key(name))
	})
	u.noteRemoval(u.key(name), err)
	return err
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
