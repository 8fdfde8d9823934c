package metastore

import (
	"iter"
	"math"
	"slices"
	"syscall"
)

// listPage is how many inodes are read in one go while Apply waits.
const listPage = 1000

// Get returns the inode of an id, and its path. ENOENT if there is none, or none
// any more.
func (s *Store) Get(id int64) (n Inode, path string, err error) {
	err = s.read(func(t *tree) error {
		found := t.inode(id)
		if found == nil {
			return errNoInode("get", id)
		}
		var ok bool
		if path, ok = t.pathOf(found); !ok {
			return errNoInode("get", id)
		}
		n = *found
		return nil
	})
	return n, path, err
}

// List returns the children of a directory whose names come after the given one
// ("" for all), sorted by name (by bytes), at most limit of them if it is not 0.
// A list that is shorter than limit is the last. Between two calls the directory
// may change, and between the pages that a call reads: [Store.Listing] is of one
// state.
func (s *Store) List(dir int64, after string, limit int) ([]Inode, error) {
	var list []Inode
	for {
		want, before := listPage, len(list)
		if limit > 0 {
			want = min(listPage, limit-before)
		}
		var err error
		if list, err = s.appendPage(list, dir, after, want); err != nil {
			return nil, err
		}
		if len(list)-before < want || len(list) == limit {
			return list, nil
		}
		after = list[len(list)-1].Name
	}
}

func (s *Store) appendPage(list []Inode, dir int64, after string, limit int) ([]Inode, error) {
	err := s.read(func(t *tree) error {
		n := t.inode(dir)
		if n == nil {
			return errNoInode("list", dir)
		}
		path, ok := t.pathOf(n)
		switch {
		case !ok:
			return errNoInode("list", dir)
		case !n.Dir:
			return errNotDir("list", path, path)
		}
		list = slices.Grow(list, int(min(int64(limit), max(0, n.Children-int64(len(list))))))
		list = t.appendChildren(list, dir, after, limit)
		return nil
	})
	return list, err
}

func errNoInode(op string, id int64) *Error {
	return errorf(op, "", syscall.ENOENT, "File id %d does not exist.", id)
}

// Listing is what a path leads to and, if that is a directory, its children: all
// of one state, which the namespace had at one instant of the call.
type Listing struct {
	Resolution
	children storedChildren
	changes  map[string]*Inode // since they were read; nil: gone
	mounts   mountTable
}

// Children are the directory's children, by name (by bytes).
func (l *Listing) Children() iter.Seq[*Inode] { return l.children.all(l.changes) }

// MountOf is the mount whose root the child is; zero if it is none.
func (l *Listing) MountOf(child *Inode) Mount {
	if child.MountID == 0 {
		return Mount{}
	}
	return l.mounts[ChildPath(l.Path, child.Name)]
}

// listTries is how often a path that leads elsewhere meanwhile is listed again by
// pages.
const listTries = 2

// Listing looks a path up as Resolve does, and lists the directory that it leads
// to. Of a large one commands wait only for a page at a time: what they change
// behind the pages is noted, and read again in the end.
func (s *Store) Listing(path string) (Listing, error) {
	clean, err := CleanPath("list", path)
	if err != nil {
		return Listing{}, err
	}
	var l Listing
	for range listTries {
		done, err := s.listing(&l, clean, int64(s.options.listPage))
		if err == nil && !done {
			done, err = s.listByPages(&l)
		}
		if err != nil {
			return Listing{}, err
		}
		if done {
			return l, nil
		}
	}
	if _, err := s.listing(&l, clean, -1); err != nil {
		return Listing{}, err
	}
	return l, nil
}

// listing reads all in one go, unless there are more children than limit and that
// is not negative: then it says that it has not.
func (s *Store) listing(l *Listing, clean string, limit int64) (done bool, err error) {
	err = s.read(func(t *tree) error {
		l.look(t, clean)
		done = l.Inode == nil || !l.Inode.Dir || limit < 0 || l.Inode.Children <= limit
		if done && l.Inode != nil && l.Inode.Dir {
			l.children = storedChildren{dir: l.Inode.ID}
			l.children.appendPage(t, 0)
		}
		return nil
	})
	return done, err
}

// look begins a listing, or ends one: there are no children.
func (l *Listing) look(t *tree, clean string) {
	*l = Listing{Resolution: t.resolve(clean), mounts: t.s.mounts}
}

// listByPages lists the directory of l. It is not done if the path led to another
// one in the end.
func (s *Store) listByPages(l *Listing) (done bool, err error) {
	dir := l.Inode.ID
	w := s.watch(dir)
	defer s.unwatch(w)
	children := storedChildren{dir: dir}
	for full := true; full; {
		err := s.read(func(t *tree) error {
			full = children.appendPage(t, s.options.listPage) == s.options.listPage
			return nil
		})
		if err != nil {
			return false, err
		}
		s.options.between()
	}
	// Each turn reads what has changed by then. More and more at once: however
	// fast commands are, there is a last turn, and the listing is of its instant.
	changes := make(map[string]*Inode)
	last, replaced := false, false
	for limit := s.options.listPage; !last; limit *= 2 {
		err := s.read(func(t *tree) error {
			w.take(t, limit, changes)
			replaced = w.replaced
			if last = replaced || len(w.changed) == 0; last {
				l.look(t, l.Path)
			}
			return nil
		})
		if err != nil {
			return false, err
		}
		if !last {
			s.options.between()
		}
	}
	switch {
	case l.Inode == nil || !l.Inode.Dir:
		return true, nil
	case replaced || l.Inode.ID != dir:
		return false, nil
	}
	l.children, l.changes = children, changes
	return true, nil
}

// Subtree is a directory and all that is below it in its mount, as the namespace had it at one instant. It is read as a [Listing] is:
// by pages, while each directory is watched. Commands wait only for a page, and for the last step, which reads what has changed.
type Subtree struct {
	Resolution
	dirs map[int64]*subtreeDir
}

type subtreeDir struct {
	children storedChildren
	below    map[string]int64  // the directories among them
	watch    *watch            // nil: it was read in the last step
	changes  map[string]*Inode // since the children were read; nil: gone
}

// Children are those of a directory of the subtree, by name. A mount point below its root has none.
func (s *Subtree) Children(dir int64) iter.Seq[*Inode] {
	d := s.dirs[dir]
	if d == nil {
		d = &subtreeDir{}
	}
	return d.children.all(d.changes)
}

// Subtree looks a path up as Resolve does, and reads what is known below it.
func (s *Store) Subtree(path string) (*Subtree, error) {
	r, err := s.Resolve(path)
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return &Subtree{Resolution: r}, err
	}
	paged := map[int64]*subtreeDir{}
	defer func() {
		for _, d := range paged {
			s.unwatch(d.watch)
		}
	}()
	for todo := []int64{r.Inode.ID}; len(todo) > 0; todo = todo[1:] {
		if paged[todo[0]] != nil { // it has been moved here meanwhile
			continue
		}
		d := &subtreeDir{children: storedChildren{dir: todo[0]}, watch: s.watch(todo[0])}
		paged[todo[0]] = d
		for full := true; full; s.options.between() {
			err := s.read(func(t *tree) error {
				full = d.children.appendPage(t, s.options.listPage) == s.options.listPage
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
		d.noteDirectories()
		for _, id := range d.below {
			todo = append(todo, id)
		}
	}
	sub := &Subtree{dirs: make(map[int64]*subtreeDir, len(paged))}
	err = s.read(func(t *tree) error {
		if sub.Resolution = t.resolve(r.Path); sub.Inode != nil && sub.Inode.Dir {
			sub.settle(t, sub.Inode.ID, paged)
		}
		return nil
	})
	return sub, err
}

func (d *subtreeDir) noteDirectories() {
	d.below = map[string]int64{}
	for n := range d.children.all(nil) {
		d.note(n.Name, n)
	}
}

// note records whether the subtree goes on below a child, which is nil if it is gone.
func (d *subtreeDir) note(name string, n *Inode) {
	if n != nil && n.Dir && n.MountID == 0 {
		d.below[name] = n.ID
	} else {
		delete(d.below, name)
	}
}

// settle adds a directory and those below it as they are now.
func (s *Subtree) settle(t *tree, id int64, paged map[int64]*subtreeDir) {
	d := paged[id]
	if d == nil || d.watch.replaced {
		d = &subtreeDir{children: storedChildren{dir: id}}
		d.children.appendPage(t, 0)
		d.noteDirectories()
	} else if len(d.watch.changed) > 0 {
		d.changes = map[string]*Inode{}
		d.watch.take(t, math.MaxInt, d.changes)
		for name, n := range d.changes {
			d.note(name, n)
		}
	}
	s.dirs[id] = d
	for _, below := range d.below {
		s.settle(t, below, paged)
	}
}
