package object

import (
	"context"
	"maps"
	"math"
	"slices"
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

// removeBatch removes up to mostKeys keys in one request, each only if it has its ETag, where it has one and the store can. It returns
// an error for each. A key that is gone is fine.
func (u *UFS) removeBatch(ctx context.Context, op string, keys []store.Object) []error {
	if u.opt.SingleRemovals {
		return u.removeEach(ctx, op, keys)
	}
	errs := u.removeChecked(ctx, op, keys, u.opt.Conditional && !u.plainRemovals.Load())
	for i, o := range keys {
		u.noteRemoval(o.Key, errs[i])
	}
	return errs
}

// removeStrictly removes the key of a file, and fails if that is gone. It has a request of its own, because a batch passes over missing keys.
func (u *UFS) removeStrictly(ctx context.Context, op, name string, o store.Object) error {
	if o.Key == "" {
		return u.failed(op, name, syscall.ENOENT, "another program has removed the object")
	}
	if u.opt.Conditional && o.ETag != "" {
		understood := true
		err := u.do(ctx, op, name, func(ctx context.Context) error {
			err := u.store.RemoveMatching(ctx, store.Ref{Key: o.Key, ETag: o.ETag})
			understood = store.Details(err).Kind != store.NotUnderstood
			if understood && ufs.Errno(u.explain(ctx, op, name, err)) == syscall.ESTALE { // some stores take no such condition for met
				now, unseen := u.store.Head(ctx, o.Key, "")
				understood = unseen != nil || now.ETag != o.ETag
			}
			return err
		})
		if understood {
			u.noteRemoval(o.Key, err)
			return err
		}
	}
	return u.removeBatch(ctx, op, []store.Object{o})[0]
}

func (u *UFS) removeChecked(ctx context.Context, op string, keys []store.Object, conditional bool) []error {
	errs := make([]error, len(keys))
	if len(keys) == 0 {
		return errs
	}
	conditional = conditional && slices.ContainsFunc(keys, func(o store.Object) bool { return o.ETag != "" })
	var unknown []int // keys whose condition the store may not know
	name := func(o store.Object) string { return strings.TrimPrefix(o.Key, u.prefix) }
	refs := make([]store.Ref, len(keys))
	for i, o := range keys {
		if refs[i].Key = o.Key; conditional {
			refs[i].ETag = o.ETag
		}
	}
	sent := false
	err := u.do(ctx, op, name(keys[0]), func(ctx context.Context) (again error) {
		sent, unknown = true, nil
		for i, refusal := range u.store.RemoveMany(ctx, refs) {
			if store.Details(refusal).Kind == store.NotUnderstood {
				unknown = append(unknown, i)
			}
			if errs[i] = u.explain(ctx, op, name(keys[i]), refusal); ufs.Retryable(errs[i]) {
				again = errs[i]
			}
		}
		return again
	})
	if !sent {
		return slices.Repeat([]error{err}, len(keys))
	}
	if conditional && len(unknown) > 0 {
		var rest []store.Object
		for _, i := range unknown {
			rest = append(rest, keys[i])
		}
		for j, err := range u.removeChecked(ctx, op, rest, false) {
			if errs[unknown[j]] = err; err == nil {
				u.plainRemovals.Store(true)
			}
		}
	}
	return errs
}

// removeEach is removeBatch for a store without that call. A store with real directories removes only empty ones, so the markers go after
// the files, the deepest first.
func (u *UFS) removeEach(ctx context.Context, op string, keys []store.Object) []error {
	errs, rounds := make([]error, len(keys)), map[int][]int{}
	for i, o := range keys {
		depth := math.MaxInt
		if strings.HasSuffix(o.Key, "/") {
			depth = strings.Count(o.Key, "/")
		}
		rounds[depth] = append(rounds[depth], i)
	}
	for _, depth := range slices.Backward(slices.Sorted(maps.Keys(rounds))) {
		_ = inParallel(ctx, u, rounds[depth], func(ctx context.Context, i int) error { // the errors are in errs
			if u.opt.Conditional && keys[i].ETag != "" {
				errs[i] = u.removeChecked(ctx, op, keys[i:i+1], true)[0]
				u.noteRemoval(keys[i].Key, errs[i])
			} else if err := u.remove(ctx, op, strings.TrimPrefix(keys[i].Key, u.prefix)); ufs.Errno(err) != syscall.ENOENT {
				errs[i] = err
			}
			return nil
		})
	}
	return errs
}

// removeLeftover removes a directory that the store still lists although it has no key. SeaweedFS keeps such a one for a while, unless its
// marker is removed, which it never had. A failure only leaves it empty, and is logged.
//
// The directory must have been seen: SeaweedFS takes the removal of "a/" for that of a file "a", too.
func (u *UFS) removeLeftover(ctx context.Context, op, name string) {
	if !u.leftovers.Load() {
		return
	}
	info, _, err := u.find(ctx, op, name)
	if err == nil && info.Dir {
		var there bool
		if there, err = u.holdsKeys(ctx, op, name, u.folder(name)); !there && err == nil {
			err = u.removeEmptyPrefixes(ctx, op, name)
		}
	}
	if err != nil && ctx.Err() == nil {
		u.warn("an empty directory stays in the store", "bucket", u.opt.Bucket, "key", u.folder(name), "err", err)
	}
}

// removeEmptyPrefixes removes the markers that a directory and those below it would have, the deepest first. It stops at any object.
func (u *UFS) removeEmptyPrefixes(ctx context.Context, op, name string) error {
	var below []string
	for batch, err := range u.scan(ctx, op, name, query{prefix: u.folder(name)}, byKey|byTree) {
		if err != nil {
			return err
		}
		for _, l := range batch.Items {
			dir, common := strings.CutSuffix(l.key[len(u.folder(name)):], "/")
			if !common || !ufs.ValidElement(dir) {
				return nil
			}
			below = append(below, name+"/"+dir)
		}
	}
	for _, dir := range below {
		if err := u.removeEmptyPrefixes(ctx, op, dir); err != nil {
			return err
		}
	}
	return u.removeKeys(ctx, op, []store.Object{{Key: u.folder(name)}})
}
