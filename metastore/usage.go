package metastore

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
)

// usage keeps the sum of the lengths below each directory that [Store.Usage] was asked about, and below the directories in those. It is
// derived from the inodes, so it is in memory only. Each directory is read once, by pages. Commands keep the part that has been read up
// to date, at the cost of one addition for each directory above the change.
//
// It changes under core.mu, which is held either exclusively or together with reading.
type usage struct {
	reading sync.Mutex
	dirs    map[int64]*dirUsage
	unread  map[int64]*dirUsage // those that have not been read to their end
}

type dirUsage struct {
	parent *dirUsage // nil: no sum includes this one
	bytes  int64
	unread int64  // directories at and below this one
	upTo   string // the last name that is counted, unless done
	done   bool
}

func (d *dirUsage) add(bytes, unread int64) {
	for ; d != nil; d = d.parent {
		d.bytes, d.unread = d.bytes+bytes, d.unread+unread
	}
}

func (d *dirUsage) within(top *dirUsage) bool {
	for d != nil && d != top {
		d = d.parent
	}
	return d != nil
}

func (u *usage) of(dir int64) *dirUsage {
	if u.dirs == nil {
		u.dirs, u.unread = map[int64]*dirUsage{}, map[int64]*dirUsage{}
	}
	if u.dirs[dir] == nil {
		u.dirs[dir] = &dirUsage{unread: 1}
		u.unread[dir] = u.dirs[dir]
	}
	return u.dirs[dir]
}

func (u *usage) drop(dir int64) {
	delete(u.dirs, dir)
	delete(u.unread, dir)
}

// account notes an inode that comes (sign 1) or goes (-1).
func (u *usage) account(n *Inode, sign int64) {
	parent := u.dirs[n.ParentID]
	switch {
	case parent == nil || !parent.done && n.Name > parent.upTo:
	case n.Dir:
		d := u.of(n.ID)
		if d.parent = parent; sign < 0 {
			d.parent = nil
		}
		parent.add(sign*d.bytes, sign*d.unread)
	default:
		parent.add(sign*n.Length, 0)
	}
}

// readPage counts the next children of a directory, and reports whether it has more.
func (u *usage) readPage(t *tree, dir int64) (more bool) {
	d := u.unread[dir]
	if d == nil {
		return false
	}
	page := t.page(dir, d.upTo, t.s.options.listPage)
	for _, n := range page {
		d.upTo = n.Name
		u.account(n, 1)
	}
	if d.done = len(page) < t.s.options.listPage; d.done {
		d.upTo = ""
		d.add(0, -1)
		delete(u.unread, dir)
	}
	return !d.done
}

func (u *usage) unreadIn(top *dirUsage) (dirs []int64) {
	if top.unread == 0 {
		return nil
	}
	for id, d := range u.unread {
		if d.within(top) {
			dirs = append(dirs, id)
		}
	}
	return dirs
}

// Usage returns the sum of the lengths of the known files below a directory. Only the first call reads the tree, and holds up neither
// commands nor other calls for longer than a page.
func (s *Store) Usage(ctx context.Context, dir int64) (bytes int64, err error) {
	for todo := []int64(nil); ctx.Err() == nil; s.options.between() {
		err := s.read(func(t *tree) error {
			u := &s.usage
			u.reading.Lock()
			defer u.reading.Unlock()
			if len(todo) > 0 && !u.readPage(t, todo[0]) {
				todo = todo[1:]
			}
			if len(todo) == 0 {
				bytes, todo = u.of(dir).bytes, u.unreadIn(u.of(dir))
			}
			return nil
		})
		if err != nil || len(todo) == 0 {
			return bytes, err
		}
	}
	return 0, ctx.Err()
}

// cacheOnly reports whether an inode is a complete file that no UFS has, or is going to get.
func (n *Inode) cacheOnly() bool {
	return !n.Dir && n.Completed && n.Symlink == "" && n.Persistence == NotPersisted
}

// cacheOnlyFiles has the lengths of such files, by directory and id. So a report resolves one path for each directory.
type cacheOnlyFiles map[int64]map[int64]int64

func (c *cacheOnlyFiles) account(n *Inode, sign int64) {
	if *c == nil {
		*c = cacheOnlyFiles{}
	}
	switch files := (*c)[n.ParentID]; {
	case sign < 0:
		if delete(files, n.ID); len(files) == 0 {
			delete(*c, n.ParentID)
		}
	case files == nil:
		(*c)[n.ParentID] = map[int64]int64{n.ID: n.Length}
	default:
		files[n.ID] = n.Length
	}
}

// CacheOnlyDir sums up the files in one directory that only the cache has, and that are not pending.
type CacheOnlyDir struct {
	Files, Bytes int64
	Example      string // the path of the oldest
}

// CacheOnly calls visit for each directory at or below a clean path that has such files.
func (s *Store) CacheOnly(ctx context.Context, root string, visit func(CacheOnlyDir)) error {
	if err := s.findUnfinished(ctx, func(st *state) bool { return st.unpersisted == 0 }); err != nil {
		return err
	}
	s.mu.RLock()
	dirs := slices.Collect(maps.Keys(s.unfinished.cacheOnly))
	s.mu.RUnlock()
	slices.Sort(dirs)
	for _, id := range dirs {
		var sum CacheOnlyDir
		err := s.read(func(t *tree) error {
			sum = t.cacheOnlyIn(id, root)
			return ctx.Err()
		})
		if err != nil {
			return err
		}
		if sum.Files > 0 {
			visit(sum)
		}
	}
	return nil
}

func (t *namespace) cacheOnlyIn(dir int64, root string) (sum CacheOnlyDir) {
	files := t.s.unfinished.cacheOnly[dir]
	if nameless(dir) || len(files) == 0 {
		return sum
	}
	p, named := t.pathOf(t.inode(dir))
	if !named || !inside(p, root) {
		return sum
	}
	oldest := int64(math.MaxInt64)
	for id, length := range files {
		sum.Files, sum.Bytes, oldest = sum.Files+1, sum.Bytes+length, min(oldest, id)
	}
	sum.Example = ChildPath(p, t.inode(oldest).Name)
	return sum
}
