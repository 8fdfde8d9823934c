package metasync

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
)

// page is how many entries one request lists.
const page = diff.PageSize

// directory is one that is in use.
type directory struct {
	id     int64
	age    time.Duration
	whole  bool     // all of it is in use
	names  []string // or else these
	due    bool
	urgent bool // callers wait for its source

	path     string
	mount    metastore.Mount
	children int64 // that its source is known to have
	loaded   bool  // it has no more
}

func pages(entries int64) int64 { return entries/page + 1 }

// listed reports whether the directory is compared by its listing, and not name by name.
func (d directory) listed() bool {
	return d.whole || (d.loaded || len(d.names) > fewNames) && pages(d.children) < int64(len(d.names))
}

// cost is how many requests compare the directory alone.
func (d directory) cost() int64 {
	if d.listed() {
		return pages(d.children)
	}
	return int64(len(d.names))
}

// task is the comparison of one directory, or of a tree by a flat listing.
type task struct {
	path     string
	dirs     []directory // that are in use there
	expected int64       // entries of the tree
	limit    int64       // entries after which a flat listing is given up; 0: it is one directory

	age time.Duration // the least of its directories
}

// covers reports whether a flat listing does for a directory that was not planned with it. It may be too slow for a shorter interval.
func (t task) covers(d directory) bool {
	return d.mount.ID == t.dirs[0].mount.ID && metastore.PathWithin(d.path, t.path) && d.age >= t.age
}

// plan chooses how to compare those of a source's directories that are due.
//
// A tree is listed flat if that is expected to take at most half the requests of its parts. Only the parts that are in use are counted, so
// the tree may be far larger. Its listing is therefore given up when it has cost as much as the parts would, and sizeOf knows that next time.
func plan(dirs []directory, flat bool, sizeOf func(tree string) int64) []task {
	top := dirs[0].mount.Path
	trees := map[string]*tree{top: {path: top}}
	var treeAt func(p string) *tree
	treeAt = func(p string) *tree {
		if trees[p] == nil {
			trees[p] = &tree{path: p}
			parent := treeAt(path.Dir(p))
			parent.below = append(parent.below, trees[p])
		}
		return trees[p]
	}
	for i := range dirs {
		treeAt(dirs[i].path).own = &dirs[i]
	}
	for _, p := range slices.Backward(slices.Sorted(maps.Keys(trees))) { // each before its parent
		trees[p].estimate(flat, sizeOf(p))
	}
	tasks := trees[top].tasks(nil)
	slices.SortFunc(tasks, func(a, b task) int { return cmp.Compare(a.path, b.path) })
	return tasks
}

// tree is a directory that is in use, or above one.
type tree struct {
	path  string
	own   *directory // nil: it is not in use itself
	below []*tree

	due     bool
	entries int64 // expected
	cost    int64 // in requests
	limit   int64 // of its flat listing; 0: its parts are compared
}

func (t *tree) estimate(flat bool, size int64) {
	if t.own != nil {
		t.due, t.entries, t.cost = t.own.due, t.own.children, t.own.cost()
	}
	for _, b := range t.below {
		t.due, t.entries, t.cost = t.due || b.due, t.entries+b.entries, t.cost+b.cost
	}
	t.entries = max(t.entries, size)
	if flat && 2*pages(t.entries) <= t.cost {
		t.cost, t.limit = pages(t.entries), t.cost*page
	}
}

func (t *tree) tasks(to []task) []task {
	switch {
	case !t.due:
		return to
	case t.limit > 0:
		dirs := t.directories(nil)
		least := slices.MinFunc(dirs, func(a, b directory) int { return cmp.Compare(a.age, b.age) })
		return append(to, task{path: t.path, dirs: dirs, expected: t.entries, limit: t.limit, age: least.age})
	case t.own != nil && t.own.due:
		to = append(to, task{path: t.path, dirs: []directory{*t.own}, age: t.own.age})
	}
	for _, b := range t.below {
		to = b.tasks(to)
	}
	return to
}

func (t *tree) directories(to []directory) []directory {
	if t.own != nil {
		to = append(to, *t.own)
	}
	for _, b := range t.below {
		to = b.directories(to)
	}
	return to
}
