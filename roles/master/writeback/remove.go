package writeback

import (
	"context"
	"iter"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// remove removes files, or directories. What others have put under a name stays, and the namespace shows it again.
func (t *try) remove(s store, all []*task) {
	var tasks []*task
	var files []ufs.Object
	var dirs []string
	for _, k := range all {
		if !k.Dir && k.Over.Version == "" { // the put before it was dropped
			continue
		}
		if err := t.checkLinks(s, k); err != nil {
			k.err = t.removalError(k, err)
		} else {
			file := ufs.Object{Name: k.Name, Version: ufs.Version(k.Over.Version), Strict: k.Conditional}
			tasks, files, dirs = append(tasks, k), append(files, file), append(dirs, k.Name)
		}
	}
	if len(tasks) == 0 {
		return
	}
	var errs []error
	switch err := t.confirm(tasks...); {
	case err != nil:
		errs = slices.Repeat([]error{err}, len(tasks))
	case tasks[0].Dir:
		errs = s.RemoveDirs(t.ctx, dirs)
	default:
		errs = s.RemoveFiles(t.ctx, files)
	}
	for i, k := range tasks {
		k.err = t.removalError(k, errs[i])
	}
}

// removalError returns the error of a removal. A conflict is none unless a caller waits: the namespace shows the name again.
func (t *try) removalError(k *task, err error) error {
	switch {
	case err != nil && k.Held == "" && judge(k.Record, err) == conflict:
		t.Logger.Info("a removal leaves what another program has written", "path", t.pathOf(k.Record), "reason", err)
		k.settled.Stale = true
		return nil
	case ufs.Errno(err) == syscall.ENOTEMPTY:
		return errUnknown("what is in " + t.pathOf(k.Record))
	}
	return err
}

// errUnknown refuses a removal that would take something which the namespace does not show. It is not read again by itself: the same
// command, repeated by a script, must not take it either.
func errUnknown(what string) error {
	return judged{errorf(what, syscall.EBUSY, "UFS dir not in sync. Sync UFS, or delete with unchecked flag. Not known: %s", what), refused}
}

// below yields all that is below a directory, each directory before what is in it, with names relative to it. A directory that is gone
// has nothing. It enters no symbolic link.
func below(ctx context.Context, u ufs.UFS, dir string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		list := u.List
		flat, isFlat := u.(ufs.Flat)
		if isFlat {
			list = flat.ListAll
		}
		var walk func(rel string) bool
		walk = func(rel string) bool {
			for info, err := range list(ctx, path.Join(dir, rel)) {
				if errno := ufs.Errno(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
					break
				}
				if ufs.Errno(info.Omitted) == syscall.EILSEQ { // it stays, and so does its directory
					continue
				}
				if info.Name != "" {
					info.Name = path.Join(rel, info.Name)
				}
				if !yield(info, err) || err != nil {
					return false
				}
				if !isFlat && info.Dir && info.Omitted == nil && info.FollowedLink == "" && !walk(info.Name) {
					return false
				}
			}
			return true
		}
		walk("")
	}
}

// treeRemoval removes what the namespace knows below a directory.
type treeRemoval struct {
	*try
	store store
	task  *task
	files []ufs.Object
	dirs  []string // parents first
	done  int
	left  error // why something stays
}

func (t *try) removeTree(s store, k *task) error {
	if trees, able := s.plain.(ufs.Trees); able && k.Older { // format 7 has kept no versions, only a time
		return trees.RemoveTree(t.ctx, k.Name, timeOf(k.Newest), k.Unchecked, t.progress(k))
	}
	if err := t.recheckKnown(s, k); err != nil {
		return err
	}
	x := &treeRemoval{try: t, store: s, task: k, dirs: []string{k.Name}}
	if err := t.checkLinks(s, k); err != nil {
		return t.removalError(k, err)
	}
	if link, err := t.linkVersion(s, k.Name); err != nil {
		return err
	} else if link != "" {
		x.files = []ufs.Object{{Name: k.Name, Version: link}}
		return x.removeFiles()
	}
	if k.Held != "" && !k.Unchecked && !k.unsure {
		if err := x.each(func(_ ufs.Info, _ ufs.Version, why error) error { return why }); err != nil {
			return err
		}
	}
	t.cancelUploadsBelow(s, k.Name)
	if err := x.each(x.add); err != nil {
		return err
	}
	if err := x.removeFiles(); err != nil {
		return err
	}
	if err := x.removeDirs(); err != nil {
		return err
	}
	if k.settled.Stale = x.left != nil; k.settled.Stale {
		t.Logger.Info("a removal leaves what goosefs has not shown", "path", t.pathOf(k.Record), "reason", x.left)
	}
	return nil
}

// each calls do with what the store has below the directory, and the version that may be removed or why none may.
func (x *treeRemoval) each(do func(info ufs.Info, v ufs.Version, why error) error) error {
	k := x.task
	for info, err := range below(x.ctx, x.store.plain, k.Name) {
		if err != nil {
			return err
		}
		n, version, err := x.Store.StoredBelow(k.File, info.Name)
		if err != nil {
			return err
		}
		at, v, why := path.Join(x.mount.Path, k.Name, info.Name), ufs.Version(version), error(nil)
		switch {
		case n != nil && n.Symlink != "" && v != "":
			info.Dir = false
		case info.FollowedLink != "" && (n != nil || k.Unchecked), info.Omitted != nil && n != nil && n.FollowedLink != "": // its target may be gone
			if v, err = x.linkVersion(x.store, path.Join(k.Name, info.Name)); err != nil {
				return err
			}
			if info.Dir = false; v == "" {
				why = errUnknown(at)
			}
		case info.Omitted != nil && (info.Name == "" || !k.Unchecked):
			why = errorf(at, syscall.ENOTEMPTY, "%s holds an entry in its under file system that is not shown here (%v). Remove it there first, or delete with unchecked flag",
				path.Join(x.mount.Path, k.Name), info.Omitted)
		case k.Unchecked:
			v = info.Version
		case n == nil || n.Dir != info.Dir || !info.Dir && !x.same(info, v):
			why = errUnknown(at)
			if gone, err := goneAlready(x.ctx, x.store.plain, k.Name, info); err != nil {
				return err
			} else if gone {
				continue
			}
		}
		if err := do(info, v, why); err != nil {
			return err
		}
	}
	return nil
}

// same says whether a listed file is a version that is known. A move of its directory may have given it another token.
func (x *treeRemoval) same(info ufs.Info, v ufs.Version) bool {
	if v == "" || v == info.Version {
		return v != ""
	}
	_, err := x.store.Moved(x.ctx, path.Join(x.task.Name, info.Name), v)
	return err == nil || ufs.Errno(err) != syscall.ESTALE // the removal compares again
}

func (x *treeRemoval) add(info ufs.Info, v ufs.Version, why error) error {
	name := path.Join(x.task.Name, info.Name)
	switch {
	case why != nil:
		x.left = why
	case info.Omitted != nil && v == "": // it has no version to compare, and the caller has asked for all
		if err := x.confirm(x.task); err != nil {
			return err
		}
		return x.note([]error{x.store.Remove(x.ctx, name)})
	case info.Dir:
		x.dirs = append(x.dirs, name)
	default:
		if x.files = append(x.files, ufs.Object{Name: name, Version: v}); len(x.files) == ufs.MostRemoved {
			return x.removeFiles()
		}
	}
	return nil
}

func (x *treeRemoval) removeFiles() error {
	files := x.files
	if x.files = nil; len(files) == 0 {
		return nil
	}
	if err := x.progress(x.task)(x.done); err != nil {
		return err
	}
	x.done += len(files)
	return x.note(x.store.RemoveFiles(x.ctx, files))
}

func (x *treeRemoval) removeDirs() error {
	slices.Reverse(x.dirs)
	for dirs := range slices.Chunk(x.dirs, ufs.MostRemoved) {
		if err := x.progress(x.task)(x.done); err != nil {
			return err
		}
		if err := x.note(x.store.RemoveDirs(x.ctx, dirs)); err != nil {
			return err
		}
	}
	return nil
}

// note returns the first error that is not about something which others have written.
func (x *treeRemoval) note(errs []error) error {
	for _, err := range errs {
		switch {
		case err == nil || ufs.Errno(err) == syscall.ENOENT:
		case judge(x.task.Record, err) == conflict:
			x.left = err
		default:
			return err
		}
	}
	return nil
}

// cancelUploadsBelow cancels the uploads of the incomplete files of a directory that goes. In a folder they would keep it.
func (t *try) cancelUploadsBelow(s store, dir string) {
	for _, r := range t.Store.Records(t.mount.ID) {
		if r.Kind == metastore.Upload && r.Multipart == 0 && r.Early == 0 && metastore.PathWithin(r.Name, dir) {
			if _, p, err := t.Store.Get(r.File); err != nil || t.tasks[0].Held != "" && metastore.PathWithin(p, path.Join(t.mount.Path, dir)) {
				_ = s.Cancel(t.ctx, draftOf(r), r.Upload) // its own record tries again
			}
		}
	}
}
