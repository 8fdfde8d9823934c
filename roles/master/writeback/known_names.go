package writeback

import (
	"context"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// A store that lists late corrects its listings for the changes that were made through it ([ufs.LateLister]). What a former leader
// did, or this one before the mount's options changed, it cannot know. So the keys that it changes are logged with the steps of their
// records ([metastore.RecentKey]), and its successor is told of them. That leaves the work of tries that never ended.
// For as long as listings may lack that, a move or a removal of a directory tells the store the names that the namespace and
// the log know, and a listing changes the namespace only if a lookup agrees ([Look.Confirm]).

// firstUse is when a leadership first used one instance of the store of a mount.
type firstUse struct {
	store    ufs.LateLister
	at       time.Time
	informed *sync.Once // of the recent keys
}

// lagging returns the store of a mount if its listings may lack changes that it does not know of, and otherwise nil. The first call tells
// the store which keys were changed before its time.
func (ss *stores) lagging(mount int64, u ufs.UFS) ufs.LateLister {
	late, able := u.(ufs.LateLister)
	if !able || !late.ListsLate() {
		return nil
	}
	ss.firstUses.Lock()
	if ss.firstUses.byMount[mount].store != late {
		ss.firstUses.byMount[mount] = firstUse{late, time.Now(), new(sync.Once)}
	}
	first := ss.firstUses.byMount[mount]
	ss.firstUses.Unlock()
	first.informed.Do(func() {
		late.TakeChanged()
		names, _ := ss.Store.RecentKeys(mount, time.Now()) // a closed store takes no listing either
		late.Recheck(names...)
	})
	if time.Since(first.at) > ufs.ListingLag {
		return nil
	}
	return late
}

// mostRecentKeys is how many keys go into one command.
const mostRecentKeys = 2000

// takeRecentKeys returns the keys that stores have changed since the last call, for the next Advance. It logs those that are too many.
func (ss *stores) takeRecentKeys() (keys []metastore.RecentKey, err error) {
	ss.firstUses.Lock()
	for mount, first := range ss.firstUses.byMount {
		for _, name := range first.store.TakeChanged() {
			keys = append(keys, metastore.RecentKey{Mount: mount, Name: name})
		}
	}
	ss.firstUses.Unlock()
	for ; len(keys) > mostRecentKeys && err == nil; keys = keys[mostRecentKeys:] {
		_, err = ss.Leader.ProposeReserved(ss.ctx, metastore.Advance{Header: ss.Leader.Header(), Recent: keys[:mostRecentKeys]})
	}
	return keys, err
}

// recheckKnown has the listings of a task's directories include every name that is known in them.
func (t *try) recheckKnown(s store, k *task) error {
	late := t.lagging(t.mount.ID, s.plain)
	if late == nil {
		return nil
	}
	return t.eachKnown(k.Record, func(rest string) {
		if k.From != "" {
			late.Recheck(k.From + rest)
		}
		if k.From == "" || !k.first || k.Copied {
			late.Recheck(k.Name + rest)
		}
	})
}

// eachKnown calls do for the directory of a record and for all that may be in it, with the rest of each name: "/" for the directory
// itself, "/a/" for a directory in it, "/a/b" for a file. It errs towards too many names.
func (t *try) eachKnown(r *metastore.Record, do func(rest string)) error {
	dir := r.File
	if r.Copied { // the record no longer names it
		if now, err := t.Store.Resolve(t.pathOf(r)); err == nil && now.Inode != nil {
			dir = now.Inode.ID
		}
	}
	if err := eachBelow(t.Store, dir, "/", do); err != nil || r.Kind != metastore.Move {
		return err
	}
	var moves []*metastore.Record // of directories, since r
	for _, later := range t.Store.Records(r.Mount) {
		if later.Seq <= r.Seq {
			continue
		}
		for _, name := range later.Names() {
			name = nameBefore(name, moves)
			if !metastore.PathWithin(name, r.Name) || name == r.Name && (!later.Dir || later.File == dir) {
				continue
			}
			if !later.Dir {
				do(name[len(r.Name):])
			} else if err := eachBelow(t.Store, later.File, name[len(r.Name):]+"/", do); err != nil {
				return err
			}
		}
		if later.Kind == metastore.Move && later.Dir {
			moves = append(moves, later)
		}
	}
	return nil
}

// nameBefore returns what a name was called before some moves of directories.
func nameBefore(name string, moves []*metastore.Record) string {
	for _, move := range slices.Backward(moves) {
		if metastore.PathWithin(name, move.Name) {
			name = move.From + name[len(move.Name):]
		}
	}
	return name
}

// knownPage is how many children of a directory are read at once.
const knownPage = 1000

// eachBelow calls do for a directory, whose name ends in a slash, and for all that the namespace has below it. dir may be 0.
func eachBelow(ns *metastore.Store, dir int64, name string, do func(name string)) error {
	do(name)
	for after := ""; dir != 0; {
		children, err := ns.StoredChildren(dir, after, knownPage)
		if err != nil || len(children) == 0 {
			return err
		}
		for _, child := range children {
			after = child.Name
			switch {
			case child.MountID != 0:
			case child.Dir:
				err = eachBelow(ns, child.ID, path.Join(name, child.Name)+"/", do)
			default:
				do(path.Join(name, child.Name))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// mostInVain is how many more lookups for one command may agree with the listing than contradict it, before the rest of the listing
// is believed. Where other programs have changed much, each lookup would be a request for nothing.
const mostInVain = 8

// Confirm takes out of a command what a late listing of a directory wrongly says: that a known entry is gone, has an older version,
// or that a removed one is back. It makes requests only while the store may lag behind a former leader: see [stores.lagging].
func (k *Look) Confirm(ctx context.Context, dir metastore.Resolution, c *metastore.LoadEntries) error {
	m := k.stores.mountOf(dir.Mount.ID)
	if m.ID == 0 || k.stores.Store.LastRecord() == 0 {
		return nil
	}
	return k.stores.Leader.UseSource(m, func(u ufs.UFS) error {
		late := k.stores.lagging(dir.Mount.ID, u)
		if late == nil {
			return nil
		}
		x := &confirmation{ns: k.stores.Store, ctx: ctx, dir: dir, plain: u, late: late}
		c.Gone = slices.DeleteFunc(c.Gone, x.stillThere)
		c.Entries = slices.DeleteFunc(c.Entries, x.outdated)
		if ufs.Retryable(x.err) {
			return errorf(dir.Path, syscall.EIO, "%v", x.err)
		}
		return x.err
	})
}

// confirmation is the lookups for one command. After the first error it makes none.
type confirmation struct {
	ns    *metastore.Store
	ctx   context.Context
	dir   metastore.Resolution
	plain ufs.UFS
	late  ufs.LateLister

	inVain int
	err    error
}

// known returns the namespace's entry of a name, if any. ok is false if a listing has no say about the name.
func (x *confirmation) known(name string) (n *metastore.Inode, ok bool) {
	if x.err != nil {
		return nil, false
	}
	r, err := x.ns.Resolve(path.Join(x.dir.Path, name))
	x.err = err
	return r.Inode, err == nil && !r.Pending
}

// count records the outcome of a lookup, and returns whether it has contradicted the listing. One that is refused has not.
func (x *confirmation) count(contradicts bool, err error) bool {
	if ufs.Errno(err) != syscall.EACCES {
		x.err = err
	}
	if contradicts && err == nil {
		x.inVain--
		return true
	}
	x.inVain++
	return false
}

// stillThere reports whether the store has an entry that the listing lacks.
func (x *confirmation) stillThere(g metastore.Gone) bool {
	n, ok := x.known(g.Name)
	if !ok || n == nil || x.inVain >= mostInVain && !n.Dir && time.Since(time.UnixMilli(n.SyncTime)) > ufs.ListingLag {
		return false
	}
	name := path.Join(x.dir.Rel, g.Name)
	if n.Dir { // it need not have a marker
		if x.err = eachBelow(x.ns, n.ID, name+"/", func(name string) { x.late.Recheck(name) }); x.err != nil {
			return false
		}
	}
	return x.count(x.late.Exists(x.ctx, name, n.Dir))
}

// outdated reports whether a listed entry shows what the store no longer has.
func (x *confirmation) outdated(e metastore.Entry) bool {
	if x.inVain >= mostInVain {
		return false
	}
	n, ok := x.known(e.Name)
	name := path.Join(x.dir.Rel, e.Name)
	switch {
	case !ok, n != nil && e.Same(n), n == nil && !x.dir.Inode.ChildrenLoaded:
		return false
	case n == nil || n.Dir != e.Dir:
		there, err := x.late.Exists(x.ctx, name, e.Dir)
		return x.count(!there, err)
	}
	now, err := x.plain.Stat(x.ctx, name)
	if ufs.Errno(err) == syscall.ENOENT {
		return x.count(false, nil) // whatever the namespace has is wrong, and a read finds that out
	}
	return x.count(string(now.Version) == n.Version, err)
}

// otherNames has the namespace learn that an edit in place has changed a file under its other names, too. Those are files of their own
// there, and nothing leads from one to the other. So all known files of the mount are searched, once for all edits that have gathered.
type otherNames struct {
	*stores
	mu     sync.Mutex
	edited map[int64]map[string]bool // by mount, while it is searched: the [ufs.HardLinker.FileOf] of what the next search looks for
}

// searchPage is how many entries a search reads at once.
const searchPage = 1000

func (o *otherNames) refresh(m metastore.Mount, linker ufs.HardLinker, edited ufs.Version) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.edited[m.ID] == nil {
		o.edited[m.ID] = map[string]bool{}
		o.running.Go(func() {
			for files := o.take(m.ID); files != nil; files = o.take(m.ID) {
				if r, _ := o.Store.Resolve(m.Path); r.Inode != nil {
					o.syncMatching(m.Path, r.Inode.ID, func(v ufs.Version) bool { return files[linker.FileOf(v)] })
				}
			}
		})
	}
	o.edited[m.ID][linker.FileOf(edited)] = true
}

// take returns what has gathered for a mount. With nil its search ends.
func (o *otherNames) take(mount int64) map[string]bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	files := o.edited[mount]
	if len(files) == 0 {
		delete(o.edited, mount)
		return nil
	}
	o.edited[mount] = map[string]bool{}
	return files
}

// syncMatching compares the stored files below a directory with their store, if their versions match. What fails is left to the next refresh.
func (o *otherNames) syncMatching(dir string, id int64, matches func(ufs.Version) bool) {
	for after := ""; o.ctx.Err() == nil; {
		page, _ := o.Store.List(id, after, searchPage)
		for _, n := range page {
			switch after = n.Name; {
			case n.Dir && n.MountID == 0:
				o.syncMatching(path.Join(dir, n.Name), n.ID, matches)
			case !n.Dir && n.Persistence == metastore.Persisted && matches(ufs.Version(n.Version)):
				_ = o.SyncPath(o.ctx, path.Join(dir, n.Name))
			}
		}
		if len(page) < searchPage {
			return
		}
	}
}
