package metasync

import (
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"

	"golang.org/x/sync/semaphore"
)

const (
	// LeastAge is the shortest interval that is served in the background. With a shorter one, callers compare what they use.
	LeastAge = 5 * time.Second

	// mountsKeep is how long a mount may use an answer without asking again, with a margin.
	mountsKeep = 6 * time.Minute

	tick        = 250 * time.Millisecond
	tasksAtOnce = 8
)

// refreshRequest is a listing that the refresh asks for. In a directory that is not loaded, only the known names count.
type refreshRequest struct {
	Path string
	Flat bool // of all below the directory
	// Page is called after each page, and reports whether to go on.
	Page func(entries int, last bool) bool
	// Compared is called, perhaps concurrently, for each directory that has been compared to its end.
	Compared func(dir int64)
}

// Refresher compares the directories that are in use with their sources in the background, before what is known of them gets too old.
// It serves one leadership.
//
// That nothing has changed is kept in the leader's memory, so it costs the journal and the mounts nothing. What differs is applied as in any
// listing, which guards against concurrent writes and notifies the mounts.
//
// refresh_table.go records what is in use and how old it is, and plans the requests. A [comparison] makes them.
type Refresher struct {
	*RefreshTable
	syncer *Syncer
	slots  *semaphore.Weighted

	mu    sync.Mutex // held while tasks are planned, so that none ends meanwhile. It comes before the lock of the table
	trees []*job     // the jobs that list a tree flat
}

// job is a task from when it is planned until it ends.
type job struct {
	task
	joined []directory // have come into use since, in the tree that it lists
}

// NewRefresher returns a Refresher to which nothing is in use yet.
func (l *Syncer) NewRefresher() *Refresher {
	return &Refresher{RefreshTable: newTable(), syncer: l, slots: semaphore.NewWeighted(tasksAtOnce)}
}

// Run starts the comparisons that are due, until ctx ends.
func (r *Refresher) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		for r.startDue(ctx, &running) {
			if !retry.Sleep(ctx, tick) {
				return
			}
		}
	}
}

// startDue reports whether anything is left to watch.
func (r *Refresher) startDue(ctx context.Context, running *sync.WaitGroup) (more bool) {
	var keep time.Duration
	if len(r.syncer.store.Sessions()) > 0 {
		keep = mountsKeep
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	used, more := r.due(time.Now(), keep)
	for _, dirs := range r.byMount(used) {
		dirs = r.joinLocked(dirs)
		if len(dirs) == 0 {
			continue
		}
		mount := dirs[0].mount
		src, err := r.syncer.sources.Get(mount)
		flat := err == nil && src.Flat()
		for _, t := range plan(dirs, flat, r.sizeOf) {
			r.begin(t, flat)
			j := &job{task: t}
			if t.limit > 0 {
				r.trees = append(r.trees, j)
			}
			running.Go(func() { r.perform(ctx, mount, j) })
		}
	}
	return more
}

// joinLocked leaves directories to the flat listings under way that compare them anyway, and returns the others. One that its listing does
// not reach is still due afterwards.
func (r *Refresher) joinLocked(dirs []directory) (others []directory) {
	for _, d := range dirs {
		i := slices.IndexFunc(r.trees, func(j *job) bool { return j.covers(d) })
		if i < 0 {
			others = append(others, d)
			continue
		}
		r.trees[i].joined = append(r.trees[i].joined, d)
		r.join(d)
	}
	return others
}

// byMount completes directories from the namespace, and drops those that it no longer has in a source.
func (r *Refresher) byMount(used []directory) map[int64][]directory {
	mounts := map[int64][]directory{}
	for _, d := range used {
		at, ok := r.resolve(d.id)
		if !ok {
			r.forget(d.id)
			continue
		}
		d.path, d.mount, d.children = at.Path, at.Mount, max(d.children, at.Inode.Children)
		if at.Inode.ChildrenLoaded {
			d.children, d.loaded = at.Inode.Children, true
		}
		mounts[at.Mount.ID] = append(mounts[at.Mount.ID], d)
	}
	return mounts
}

func (r *Refresher) resolve(dir int64) (at metastore.Resolution, ok bool) {
	_, path, err := r.syncer.store.Get(dir)
	if err == nil {
		at, err = r.syncer.store.Resolve(path)
	}
	return at, err == nil && at.Mount.ID != 0 && at.Inode != nil && at.Inode.ID == dir
}

func (r *Refresher) perform(ctx context.Context, mount metastore.Mount, j *job) {
	if r.slots.Acquire(ctx, 1) != nil {
		return
	}
	defer r.slots.Release(1)
	c := &comparison{syncer: r.syncer, table: r.RefreshTable, mount: mount, began: time.Now()}
	err := c.run(ctx, j.task)
	if err != nil && ctx.Err() == nil {
		r.syncer.log.Warn("cannot compare a directory with its source", "path", j.path, "err", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trees = slices.DeleteFunc(r.trees, func(other *job) bool { return other == j })
	r.end(slices.Concat(j.dirs, j.joined), c.began, err != nil)
}

// needOf is [decideStat] with what the background refresh knows, to which it counts as a use.
func (l *Syncer) needOf(r metastore.Resolution, max MaxAge) syncNeed {
	max = max.in(r.Mount)
	r, now := l.atStart.outdate(withListing(r)), l.now()
	l.Uses.Note(path.Dir(r.Path))
	if t := l.refreshing(max); t != nil {
		r = t.UseName(r, time.Duration(max), now)
	}
	return decideStat(r, max, now)
}

// withListing returns a file with the time of its directory's listing, if that is later. A listing does not write what is unchanged.
func withListing(r metastore.Resolution) metastore.Resolution {
	if n := r.Inode; n != nil && !n.Dir && n.SyncTime != metastore.Unverified && n.SyncTime < r.ListedAt {
		r.Inode = new(*n)
		r.Inode.SyncTime = r.ListedAt
	}
	return r
}

// mustList is the same for [decideList].
func (l *Syncer) mustList(r metastore.Resolution, max MaxAge) bool {
	max = max.in(r.Mount)
	r, now := l.atStart.outdate(r), l.now()
	l.Uses.Note(r.Path)
	if t := l.refreshing(max); t != nil {
		r = t.UseListing(r, time.Duration(max), now)
	}
	return decideList(r, max, now)
}

// Refreshed reports whether an age is served by the background refresh. Only the leader knows then what is fresh, and it has to learn what is in use.
func (f MaxAge) Refreshed() bool { return f >= MaxAge(LeastAge) }

func (l *Syncer) refreshing(max MaxAge) *Refresher {
	if !max.Refreshed() {
		return nil
	}
	return l.leader.Refresher()
}

// Fresh reports whether a lookup of r can be answered without its source.
func (l *Syncer) Fresh(r metastore.Resolution, max MaxAge) bool { return l.needOf(r, max) == upToDate }

// Use counts a path as in use, as a lookup with that age does.
func (l *Syncer) Use(p string, max MaxAge) {
	if !max.Refreshed() {
		return
	}
	if r, err := l.store.Resolve(p); err == nil && r.Inode != nil {
		l.needOf(r, max)
	}
}

// refreshPath looks up one name.
func (l *Syncer) refreshPath(ctx context.Context, p string) error {
	return l.shareOnce(ctx, "stat "+p, time.Now(), func(ctx context.Context) error {
		return l.syncPath(link.WithPriority(ctx, link.Prefetch), p, true)
	})
}

var errEnough = errors.New("the refresh wants no more of the listing")

// refreshListing makes a listing, and applies what differs. It is no error if that is cut short because the directory has changed.
func (l *Syncer) refreshListing(ctx context.Context, c refreshRequest) error {
	ctx = link.WithPriority(ctx, link.Prefetch)
	err := l.runPass(ctx, scope{path: c.Path, flat: c.Flat}, func(p *pass) error {
		p.background = true
		return p.compare(ctx, c)
	})
	switch errno := metastore.ErrnoOf(err); {
	case err == errEnough || err == errNoDirectory || Outdated(err) || errors.Is(err, errOrder):
	case errno != syscall.ENOENT && errno != syscall.ENOTDIR:
		return err
	case !c.Flat: // a load finds out what has become of it
		return l.refreshByLoad(ctx, c)
	}
	return nil
}

func (p *pass) compare(ctx context.Context, c refreshRequest) error {
	apply := func(ctx context.Context, d *listedDir, page ufs.ListPage) error {
		err := p.apply(ctx, d, page)
		if err == nil && page.Last {
			c.Compared(d.at.Inode.ID)
		}
		return err
	}
	var tree flatTree[treeDir]
	var dir *listedDir
	return p.read(ctx, nil, func(ctx context.Context, page ufs.ListPage) (err error) {
		if p.flat {
			err = p.applyTree(ctx, tree.Add(page), func(ctx context.Context, d *listedDir, part treePart) error { return apply(ctx, d, part.Page) })
		} else {
			if dir == nil {
				dir = p.enter(p.root, "")
			}
			err = apply(ctx, dir, page)
		}
		if err == nil && !c.Page(len(page.Entries), page.Last) {
			return errEnough
		}
		return err
	})
}

func (l *Syncer) refreshByLoad(ctx context.Context, c refreshRequest) error {
	dir, err := l.store.Resolve(c.Path)
	if err != nil || dir.Inode == nil {
		return err
	}
	if _, err = l.awaitLoad(ctx, dir, reader{whole: true}, time.Now()); err == nil {
		c.Compared(dir.Inode.ID)
	}
	return err
}

const mostRefreshPause = 100 * time.Millisecond // after each page of a flat listing

// comparison is a task under way.
type comparison struct {
	syncer *Syncer
	table  *RefreshTable
	mount  metastore.Mount
	began  time.Time
	age    time.Duration // the least of its directories

	reached sync.Map // of the ids of the directories that have been compared to their end
}

func (c *comparison) run(ctx context.Context, t task) error {
	c.age = t.age
	if t.limit > 0 {
		if tooLarge, err := c.compareTree(ctx, t); tooLarge || err != nil { // the rest stays due, and is planned anew
			return err
		}
	}
	for _, d := range t.dirs {
		if _, reached := c.reached.Load(d.id); reached { // a flat listing lacks what is gone, or is being moved
			continue
		}
		if err := c.compareDirectory(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) compared(dir int64) {
	c.reached.Store(dir, nil)
	c.table.confirm(dir, c.began, c.age)
}

// compareTree compares all known directories of a tree by one flat listing.
func (c *comparison) compareTree(ctx context.Context, t task) (tooLarge bool, err error) {
	// Spread over time, the listing takes no processor from the readers that it is for.
	rest := min(mostRefreshPause, c.age/16/time.Duration(pages(t.expected)))
	if slices.ContainsFunc(t.dirs, func(d directory) bool { return d.urgent }) {
		rest = 0
	}
	var entries int64
	err = c.syncer.refreshListing(ctx, refreshRequest{Path: t.path, Flat: true, Compared: c.compared, Page: func(n int, last bool) bool {
		entries += int64(n)
		if tooLarge = !last && entries >= t.limit; last || tooLarge {
			c.table.noteSize(t.path, entries)
			return false
		}
		return rest == 0 || retry.Sleep(ctx, rest)
	}})
	return tooLarge, err
}

// compareDirectory compares what is in use of one directory.
func (c *comparison) compareDirectory(ctx context.Context, d directory) error {
	dir, err := c.syncer.store.Resolve(d.path)
	switch n := dir.Inode; {
	case err != nil || n == nil || n.ID != d.id: // the next plan finds out what has become of it
		return err
	case dir.Mount.ID != c.mount.ID || dir.Unstored || n.Persistence != metastore.Persisted && n.MountID == 0:
		c.table.confirm(d.id, c.began, c.age)
		return nil
	case !d.listed():
		return c.compareNames(ctx, dir, d.names)
	}
	entries, tooLarge := int64(0), false
	err = c.syncer.refreshListing(ctx, refreshRequest{Path: dir.Path, Compared: c.compared, Page: func(n int, last bool) bool {
		if entries += int64(n); last {
			c.table.noteEntries(d.id, entries, true)
		}
		tooLarge = !last && !d.whole && entries >= int64(len(d.names))*page
		return !tooLarge
	}})
	if tooLarge {
		c.table.noteEntries(d.id, 2*entries, false) // so that the next try takes twice the names
		return c.compareNames(ctx, dir, d.names)
	}
	return err
}

// compareNames looks up single names of a directory, unless a caller has just done so.
func (c *comparison) compareNames(ctx context.Context, dir metastore.Resolution, names []string) error {
	for _, name := range names {
		r, err := c.syncer.store.Resolve(path.Join(dir.Path, name))
		if err != nil {
			return err
		}
		if exempt(r) || r.Inode != nil && r.Inode.SyncTime >= c.began.Add(-2*tick).UnixMilli() && !inFuture(r.Inode.SyncTime, time.Now()) {
			continue
		}
		if err := c.syncer.refreshPath(ctx, r.Path); err != nil {
			return err
		}
	}
	c.table.confirmNames(dir.Inode.ID, names, c.began)
	return nil
}

// exempt reports whether the source has no say about a path: it is a mount point, or a change of it is on its way there.
func exempt(r metastore.Resolution) bool {
	return r.Pending || r.Inode != nil && (r.Inode.MountID != 0 || r.Inode.Persistence != metastore.Persisted)
}
