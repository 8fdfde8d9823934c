package metastore

import (
	"iter"
	"math"
)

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
