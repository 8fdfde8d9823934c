package object

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// worthListing is for how many names a page of a listing is cheaper than a HEAD for each.
const worthListing = 8

// removing counts the calls that remove something in each directory. Each of two would take the other's objects for some that stay.
type removing struct {
	mu struct {
		sync.Mutex
		calls map[string]int
	}
}

// enter counts a call until leave. shared says that there is another one.
func (r *removing) enter(dir string) (shared bool, leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.calls == nil {
		r.mu.calls = map[string]int{}
	}
	r.mu.calls[dir]++
	return r.mu.calls[dir] > 1, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.mu.calls[dir]--; r.mu.calls[dir] == 0 {
			delete(r.mu.calls, dir)
		}
	}
}

// survey is what listings have shown of a directory from which some keys are to go.
type survey struct {
	found  map[string]store.Object // those of the keys that were seen
	whole  bool                    // all were seen that are there
	marked bool                    // the directory has a marker
	others bool                    // it has other keys, too
}

// survey lists a directory for as long as that is the cheapest way to learn about some of its keys, which are in order.
func (rm *remover) survey(ctx context.Context, op, dir string, keys []string) (s survey, err error) {
	s.found = map[string]store.Object{}
	q := query{prefix: rm.folder(dir)}
	if len(keys) < worthListing {
		q.most = 4 * worthListing
	}
	for {
		page, _, more, err := rm.lister.page(ctx, op, dir, q)
		if err != nil {
			return s, err
		}
		before, last := len(s.found), q.after
		for _, o := range page {
			last = max(last, q.behind(o.Key))
			if _, wanted := slices.BinarySearch(keys, o.Key); wanted {
				s.found[o.Key] = o
			} else {
				s.marked, s.others = s.marked || o.Key == q.prefix, true
			}
		}
		s.whole = !more && q.after == ""
		at, _ := slices.BinarySearch(keys, last+"\x00")
		if !more || rm.opt.OpaqueMarkers || len(keys)-at < worthListing || q.after != "" && len(s.found)-before < worthListing {
			return s, nil
		}
		q.after = max(last, strings.ToValidUTF8(keys[at][:len(keys[at])-1], ""))
	}
}

// keep sees to it that a directory outlives the keys of a survey.
func (rm *remover) keep(ctx context.Context, dir string, s survey, shared bool) error {
	if dir == "" || s.marked || s.others && !shared {
		return nil
	}
	if rm.ListsLate() && rm.lister.markings.update(rm.folder(ufs.Parent(dir)), nil).since() != never { // a marker with attributes may not be listed yet
		if o, _, err := rm.markers.readMarker(ctx, dir); o.Key != "" || err != nil {
			return err
		}
	}
	// Removing needs no right to write. At Azure a file may have the name of the marker.
	if err := rm.markers.keepMarker(ctx, dir); ufs.Errno(err) != syscall.EACCES && ufs.Errno(err) != syscall.EEXIST {
		return err
	}
	return nil
}

// keepDir is keep for keys that need not be compared.
func (rm *remover) keepDir(ctx context.Context, op, dir string, keys []string, shared bool) error {
	if dir == "" {
		return nil
	}
	s, err := rm.survey(ctx, op, dir, slices.Sorted(slices.Values(keys)))
	if err != nil {
		return err
	}
	return rm.keep(ctx, dir, s, shared)
}

// removal is one name of a call that removes many.
type removal struct {
	name string
	key  store.Object // that is to go; no Key: none
	err  error
	// strict says that a key which is gone is ENOENT.
	strict bool

	before []store.Object // the marks and the folder marker of a directory, which go first
}

// byDirectory calls f for the removals in each directory that have no error yet, for several directories at a time. Its error is that
// of them all. The directories count as being removed from until leave.
func (rm *remover) byDirectory(ctx context.Context, all []removal, f func(dir string, at []int, shared bool) error) (leave func()) {
	groups := map[string][]int{}
	for i, r := range all {
		if r.err == nil {
			groups[ufs.Parent(r.name)] = append(groups[ufs.Parent(r.name)], i)
		}
	}
	shared := map[string]bool{}
	var leaves []func()
	for dir := range groups {
		shared[dir], leave = rm.removing.enter(dir)
		leaves = append(leaves, leave)
	}
	_ = inParallel(ctx, rm.Link(), slices.Collect(maps.Keys(groups)), func(_ context.Context, dir string) error {
		if err := f(dir, groups[dir], shared[dir]); err != nil {
			for _, i := range groups[dir] {
				all[i].err = cmp.Or(all[i].err, err)
			}
		}
		return nil
	})
	return func() {
		for _, leave := range leaves {
			leave()
		}
	}
}

// removeAll removes the keys of the removals without an error, in their order, and returns the errors of all.
func (rm *remover) removeAll(ctx context.Context, op string, all []removal) []error {
	errs := make([]error, len(all))
	var keys []store.Object
	var at []int
	for i, r := range all {
		switch errs[i] = r.err; {
		case r.err != nil:
		case r.strict:
			errs[i] = rm.removeStrictly(ctx, op, r.name, r.key)
		case r.key.Key != "":
			keys, at = append(keys, r.key), append(at, i)
		}
	}
	for chunk := range slices.Chunk(keys, mostKeys) {
		for j, err := range rm.removeBatch(ctx, op, chunk) {
			errs[at[j]] = err
		}
		at = at[len(chunk):]
	}
	return errs
}

// RemoveFiles implements [ufs.Changer].
func (rm *remover) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	const op = "remove"
	all := make([]removal, len(files))
	for i, f := range files {
		all[i].name, all[i].err = rm.enterTarget(ctx, op, f.Name)
		all[i].strict = f.Strict
	}
	leave := rm.byDirectory(ctx, all, func(dir string, at []int, shared bool) error {
		var keys []string
		for _, i := range at {
			keys = append(keys, rm.key(all[i].name))
		}
		slices.Sort(keys)
		s, err := rm.survey(ctx, op, dir, keys)
		if err != nil {
			return err
		}
		_ = inParallel(ctx, rm.Link(), at, func(ctx context.Context, i int) error {
			all[i].key, all[i].err = rm.doomed(ctx, op, ufs.Object{Name: all[i].name, Version: files[i].Version}, s)
			return nil
		})
		if !slices.ContainsFunc(at, func(i int) bool { return all[i].key.Key != "" }) {
			return nil
		}
		return rm.keep(ctx, dir, s, shared)
	})
	defer leave()
	return rm.removeAll(ctx, op, all)
}

// doomed is the key of a file, if that is there and has its version.
func (rm *remover) doomed(ctx context.Context, op string, file ufs.Object, s survey) (key store.Object, err error) {
	o, listed := s.found[rm.key(file.Name)]
	switch {
	case rm.ListsLate():
		if o, err = rm.lister.observe(ctx, op, rm.key(file.Name)); o.Key == "" {
			rm.lister.changed.add(file.Name) // by an earlier try
			return key, err
		}
	case !listed && s.whole:
		return key, nil
	case !listed || !rm.is(o, file.Version): // only a HEAD shows what a copy was
		if o, err = rm.head(ctx, op, file.Name); ufs.Errno(err) == syscall.ENOENT {
			return key, nil
		} else if err != nil {
			return key, err
		}
	}
	if !rm.is(o, file.Version) {
		return key, rm.failed(op, file.Name, syscall.ESTALE, "the object changed")
	}
	return store.Object{Key: rm.key(file.Name), ETag: o.ETag}, nil
}

// RemoveDirs implements [ufs.Changer].
func (rm *remover) RemoveDirs(ctx context.Context, names []string) []error {
	const op = "remove"
	all := make([]removal, len(names))
	named := map[string]int{} // by the directory's marker
	var at []int
	for i, name := range names {
		if all[i].name, all[i].err = rm.enterTarget(ctx, op, name); all[i].err == nil {
			named[rm.folder(all[i].name)], at = i, append(at, i)
		}
	}
	inside := make([][]int, len(names)) // the directories of this call that each one holds
	_ = inParallel(ctx, rm.Link(), at, func(ctx context.Context, i int) error {
		inside[i], all[i].err = rm.emptied(ctx, op, &all[i], named)
		return nil
	})
	failing := make([]bool, len(names))
	for i := range all {
		if all[i].err == nil && slices.ContainsFunc(inside[i], func(j int) bool { return j > i || all[j].err != nil }) {
			all[i].err = rm.failed(op, all[i].name, syscall.ENOTEMPTY, "")
		}
		failing[i] = all[i].err != nil
	}
	leave := rm.byDirectory(ctx, all, func(dir string, at []int, shared bool) error {
		var keys []string
		for _, i := range at {
			keys = append(keys, rm.folder(all[i].name), rm.folderKey(all[i].name))
		}
		slices.Sort(keys)
		s, err := rm.survey(ctx, op, dir, keys)
		if err == nil {
			err = inParallel(ctx, rm.Link(), at, func(ctx context.Context, i int) (err error) {
				o, listed := s.found[rm.folderKey(all[i].name)]
				if !listed && !s.whole {
					o, err = rm.lister.folderMarker(ctx, op, all[i].name)
				}
				if _, marks := folderOf(o); marks {
					all[i].before = append(all[i].before, o)
				}
				return err
			})
		}
		there := func(i int) bool { return all[i].key.Key != "" || len(all[i].before) > 0 || len(inside[i]) > 0 }
		if j, goes := named[rm.folder(dir)]; err != nil || !slices.ContainsFunc(at, there) || goes && !failing[j] {
			return err
		}
		return rm.keep(ctx, dir, s, shared)
	})
	defer leave()
	defer rm.lister.markings.forget(func(folder string) bool { _, goes := named[folder]; return goes })
	var first []removal
	var owners []int
	for i, r := range all {
		for _, o := range r.before {
			first, owners = append(first, removal{key: o, err: r.err}), append(owners, i)
		}
	}
	for j, err := range rm.removeAll(ctx, op, first) {
		all[owners[j]].err = cmp.Or(all[owners[j]].err, err)
	}
	errs := rm.removeAll(ctx, op, all)
	for i := range errs {
		for _, j := range inside[i] {
			errs[i] = cmp.Or(errs[i], errs[j])
		}
		if errs[i] == nil {
			rm.lister.noteVacated(all[i].name)
		}
	}
	_ = inParallel(ctx, rm.Link(), at, func(ctx context.Context, i int) error {
		if j, goes := named[rm.folder(ufs.Parent(all[i].name))]; errs[i] == nil && (!goes || errs[j] != nil) && (all[i].key.Key == "" || len(inside[i]) > 0) {
			rm.removeLeftover(ctx, op, all[i].name)
		}
		return nil
	})
	return errs
}

// emptied lists a directory that should hold nothing but directories that are named. It adds the marker and the marks to the removal.
func (rm *remover) emptied(ctx context.Context, op string, r *removal, named map[string]int) (inside []int, err error) {
	name, folder := r.name, rm.folder(r.name)
	if rm.ListsLate() {
		rm.lister.Recheck(name + "/")
	}
	for next, more := (query{prefix: folder, most: min(len(named)+2, mostKeys), confirm: rm.ListsLate()}), true; more; {
		var keys []store.Object
		if keys, next, more, err = rm.lister.page(ctx, op, name, next); err != nil {
			return nil, err
		}
		for _, o := range keys {
			if key, marks := folderOf(o); marks {
				o.Key = key + "/"
			}
			switch j, goes := named[o.Key]; {
			case o.Key == folder:
				r.key.Key = folder
			case isMark(o.Key):
				r.before = append(r.before, store.Object{Key: o.Key})
			case goes:
				inside = append(inside, j)
			default:
				return nil, rm.failed(op, name, syscall.ENOTEMPTY, "")
			}
		}
	}
	return inside, nil
}
