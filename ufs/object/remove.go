package object

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// remover removes keys, and keeps the directories that would vanish with them.
type remover struct {
	*bucket
	lister  *lister
	markers *markers

	plainRemovals atomic.Bool // the store refused ETags in a removal
	removing      removing
}

// Remove removes an object or an empty directory. What waits in it for a name keeps no directory from being empty.
func (rm *remover) Remove(ctx context.Context, name string) error {
	const op = "remove"
	name, err := rm.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if ufs.IsStaged(ufs.Base(name)) {
		return rm.discard(ctx, op, name)
	}
	info, ok, err := rm.lister.find(ctx, op, name)
	switch {
	case err != nil:
		return err
	case !ok:
		return rm.failed(op, name, syscall.ENOENT, "")
	case info.Dir:
		err = rm.removeDir(ctx, op, name)
	default:
		err = rm.remove(ctx, op, name)
	}
	if err != nil {
		return err
	}
	return rm.markers.keepParent(ctx, op, name)
}

// removeDir removes the marker of a directory that has nothing else.
func (rm *remover) removeDir(ctx context.Context, op, name string) error {
	folder := rm.folder(name)
	var staged []string
	var marks []store.Object
	for next, more := (query{prefix: folder}), true; more; {
		var keys []store.Object
		var err error
		if keys, next, more, err = rm.lister.page(ctx, op, name, next); err != nil {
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
				return rm.failed(op, name, syscall.ENOTEMPTY, "")
			}
		}
	}
	for _, one := range staged {
		if err := rm.discard(ctx, op, one); err != nil && ufs.Errno(err) != syscall.ENOENT {
			return err
		}
	}
	defer rm.lister.markings.forget(func(other string) bool { return other == folder })
	if err := rm.removeKeys(ctx, op, marks); err != nil {
		return err
	}
	if err := rm.removeFolderMarker(ctx, op, name); err != nil {
		return err
	}
	return rm.remove(ctx, op, name+"/")
}

// remove removes one key; that it is not there is fine.
func (rm *remover) remove(ctx context.Context, op, name string) error {
	err := rm.do(ctx, op, name, func(ctx context.Context) error {
		return rm.store.Remove(ctx, rm.key(name))
	})
	rm.lister.noteRemoval(rm.key(name), err)
	return err
}

// removeMarkers removes the markers in a directory below which nothing else is left and, if staged, what waits for a name. It
// says how many objects stay.
func (rm *remover) removeMarkers(ctx context.Context, op, name string, r *removals, staged bool) (kept int, err error) {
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
	for o, err := range rm.lister.confirmedKeys(ctx, op, name, rm.folder(name), true) {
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
	remover *remover
	ctx     context.Context
	op      string
	dir     string // that the keys are in
	next    func(done int) error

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
	r.remover.lister.noteVacated(r.dir, r.gone...)
	if err := r.remover.removeKeys(r.ctx, r.op, r.gone); err != nil {
		return err
	}
	r.done += len(r.gone)
	r.gone = r.gone[:0]
	return r.next(r.done)
}

// removeBatch removes up to mostKeys keys in one request, each only if it has its ETag, where it has one and the store can. It returns
// an error for each. A key that is gone is fine.
func (rm *remover) removeBatch(ctx context.Context, op string, keys []store.Object) []error {
	if rm.opt.SingleRemovals {
		return rm.removeEach(ctx, op, keys)
	}
	errs := rm.removeChecked(ctx, op, keys, rm.opt.Conditional && !rm.plainRemovals.Load())
	for i, o := range keys {
		rm.lister.noteRemoval(o.Key, errs[i])
	}
	return errs
}

// removeStrictly removes the key of a file, and fails if that is gone. It has a request of its own, because a batch passes over missing keys.
func (rm *remover) removeStrictly(ctx context.Context, op, name string, o store.Object) error {
	if o.Key == "" {
		return rm.failed(op, name, syscall.ENOENT, "another program has removed the object")
	}
	if rm.opt.Conditional && o.ETag != "" {
		understood := true
		err := rm.do(ctx, op, name, func(ctx context.Context) error {
			err := rm.store.RemoveMatching(ctx, store.Ref{Key: o.Key, ETag: o.ETag})
			understood = store.Details(err).Kind != store.NotUnderstood
			if understood && ufs.Errno(rm.explain(ctx, op, name, err)) == syscall.ESTALE { // some stores take no such condition for met
				now, unseen := rm.store.Head(ctx, o.Key, "")
				understood = unseen != nil || now.ETag != o.ETag
			}
			return err
		})
		if understood {
			rm.lister.noteRemoval(o.Key, err)
			return err
		}
	}
	return rm.removeBatch(ctx, op, []store.Object{o})[0]
}

func (rm *remover) removeChecked(ctx context.Context, op string, keys []store.Object, conditional bool) []error {
	errs := make([]error, len(keys))
	if len(keys) == 0 {
		return errs
	}
	conditional = conditional && slices.ContainsFunc(keys, func(o store.Object) bool { return o.ETag != "" })
	var unknown []int // keys whose condition the store may not know
	name := func(o store.Object) string { return strings.TrimPrefix(o.Key, rm.prefix) }
	refs := make([]store.Ref, len(keys))
	for i, o := range keys {
		if refs[i].Key = o.Key; conditional {
			refs[i].ETag = o.ETag
		}
	}
	sent := false
	err := rm.do(ctx, op, name(keys[0]), func(ctx context.Context) (again error) {
		sent, unknown = true, nil
		for i, refusal := range rm.store.RemoveMany(ctx, refs) {
			if store.Details(refusal).Kind == store.NotUnderstood {
				unknown = append(unknown, i)
			}
			if errs[i] = rm.explain(ctx, op, name(keys[i]), refusal); ufs.Retryable(errs[i]) {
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
		for j, err := range rm.removeChecked(ctx, op, rest, false) {
			if errs[unknown[j]] = err; err == nil {
				rm.plainRemovals.Store(true)
			}
		}
	}
	return errs
}

// removeEach is removeBatch for a store without that call. A store with real directories removes only empty ones, so the markers go after
// the files, the deepest first.
func (rm *remover) removeEach(ctx context.Context, op string, keys []store.Object) []error {
	errs, rounds := make([]error, len(keys)), map[int][]int{}
	for i, o := range keys {
		depth := math.MaxInt
		if strings.HasSuffix(o.Key, "/") {
			depth = strings.Count(o.Key, "/")
		}
		rounds[depth] = append(rounds[depth], i)
	}
	for _, depth := range slices.Backward(slices.Sorted(maps.Keys(rounds))) {
		_ = inParallel(ctx, rm.Link(), rounds[depth], func(ctx context.Context, i int) error { // the errors are in errs
			if rm.opt.Conditional && keys[i].ETag != "" {
				errs[i] = rm.removeChecked(ctx, op, keys[i:i+1], true)[0]
				rm.lister.noteRemoval(keys[i].Key, errs[i])
			} else if err := rm.remove(ctx, op, strings.TrimPrefix(keys[i].Key, rm.prefix)); ufs.Errno(err) != syscall.ENOENT {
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
func (rm *remover) removeLeftover(ctx context.Context, op, name string) {
	if !rm.leftovers.Load() {
		return
	}
	info, _, err := rm.lister.find(ctx, op, name)
	if err == nil && info.Dir {
		var there bool
		if there, err = rm.lister.holdsKeys(ctx, op, name, rm.folder(name)); !there && err == nil {
			err = rm.removeEmptyPrefixes(ctx, op, name)
		}
	}
	if err != nil && ctx.Err() == nil {
		rm.warn("an empty directory stays in the store", "bucket", rm.opt.Bucket, "key", rm.folder(name), "err", err)
	}
}

// removeEmptyPrefixes removes the markers that a directory and those below it would have, the deepest first. It stops at any object.
func (rm *remover) removeEmptyPrefixes(ctx context.Context, op, name string) error {
	var below []string
	for batch, err := range rm.lister.scan(ctx, op, name, query{prefix: rm.folder(name)}, byKey|byTree) {
		if err != nil {
			return err
		}
		for _, l := range batch.Items {
			dir, common := strings.CutSuffix(l.key[len(rm.folder(name)):], "/")
			if !common || !ufs.ValidElement(dir) {
				return nil
			}
			below = append(below, name+"/"+dir)
		}
	}
	for _, dir := range below {
		if err := rm.removeEmptyPrefixes(ctx, op, dir); err != nil {
			return err
		}
	}
	return rm.removeKeys(ctx, op, []store.Object{{Key: rm.folder(name)}})
}

// Unmark implements [ufs.HeaderKeeper].
func (rm *remover) Unmark(ctx context.Context, dir string) error {
	const op = "remove"
	dir, err := rm.enterTarget(ctx, op, dir)
	if err != nil {
		return err
	}
	o, _, err := rm.markers.readMarker(ctx, dir)
	if err != nil || o.Key == "" || store.DecodeAttributes(o.Metadata) != nil {
		return err
	}
	return rm.remove(ctx, op, dir+"/")
}

// removeKeys removes up to mostKeys keys in one request.
func (rm *remover) removeKeys(ctx context.Context, op string, keys []store.Object) error {
	return cmp.Or(rm.removeBatch(ctx, op, keys)...)
}

// removeFolderMarker removes the folder marker of a directory, if it has one.
func (rm *remover) removeFolderMarker(ctx context.Context, op, name string) error {
	o, err := rm.lister.folderMarker(ctx, op, name)
	if o.Key == "" {
		return err
	}
	return rm.removeKeys(ctx, op, []store.Object{o})
}

// RemoveTree carries out the pending removals that journal formats up to 7 have stored.

// RemoveTree removes a directory with what is in it. See [ufs.Trees].
func (rm *remover) RemoveTree(ctx context.Context, name string, newest time.Time, hidden bool, next func(done int) error) error {
	const op = "remove"
	name, err := rm.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if err := next(0); err != nil {
		return err
	}
	r := &removals{remover: rm, ctx: ctx, op: op, dir: name, next: next}
	for o, err := range rm.removable(ctx, op, name, hidden) {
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
	if _, err := rm.removeMarkers(ctx, op, name, r, true); err != nil {
		return err
	}
	if err := rm.removeFolderMarker(ctx, op, name); err != nil {
		return err
	}
	return rm.markers.keepParent(ctx, op, name)
}

// removable yields the objects of a directory; unless hidden, only those that a listing shows.
func (rm *remover) removable(ctx context.Context, op, name string, hidden bool) iter.Seq2[store.Object, error] {
	folder := rm.folder(name)
	return func(yield func(store.Object, error) bool) {
		if hidden {
			for o, err := range rm.lister.keys(ctx, op, name, folder) {
				if (err != nil || !strings.HasSuffix(o.Key, "/")) && !yield(o, err) {
					return
				}
			}
			return
		}
		for info, err := range rm.lister.ListAll(ctx, name) {
			if ufs.Errno(err) == syscall.ENOENT {
				return
			}
			if (err != nil || !info.Dir && info.Omitted == nil) && !yield(store.Object{Key: folder + info.Name, LastModified: info.ModTime}, err) {
				return
			}
		}
	}
}

// What follows reads and removes what workers of journal formats up to 7 have left in buckets. They kept a file under a staged name until it was
// complete: a short one itself, and for a long one a [note] of its unfinished upload.

// lengthKey is the metadata by which a note is known.
const lengthKey = "Goosefs-Length"

// stagedVersion is the version that their masters stored for such a file before they gave it its name.
func stagedVersion(size int64, token string) ufs.Version {
	return pin{size: size, etag: "staged-" + token}.version()
}

// readNote reads the note under a staged name; nil if the object itself is there.
func (rm *remover) readNote(ctx context.Context, op, staged string) (n *note, err error) {
	err = rm.do(ctx, op, staged, func(ctx context.Context) error {
		n = nil
		body, err := rm.store.Get(ctx, store.Ref{Key: rm.key(staged)}, store.Range{})
		if err != nil {
			return err
		}
		defer body.Close()
		if body.Object.Metadata[lengthKey] == "" {
			return nil
		}
		text, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		n = &note{}
		return json.Unmarshal(text, n)
	})
	return n, err
}

// discard removes a staged object, and aborts the upload that it names.
func (rm *remover) discard(ctx context.Context, op, staged string) error {
	n, err := rm.readNote(ctx, op, staged)
	if err != nil {
		return err
	}
	if n != nil {
		if err := rm.forget(ctx, n.Name, n.Upload); err != nil {
			return err
		}
	}
	return rm.remove(ctx, op, staged)
}
