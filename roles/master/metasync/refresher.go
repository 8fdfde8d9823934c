package metasync

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"

	"golang.org/x/sync/semaphore"
)

// FORMERLY Package refresh compares the directories that are in use with their sources in the background, before what is known of them gets too old.
//
// That nothing has changed is kept in the leader's memory, so it costs the journal and the mounts nothing. What differs is applied as in any
// listing, which guards against concurrent writes and notifies the mounts.
//
// table.go records what is in use and how old it is, plan.go chooses the requests, and compare.go makes them.

const (
	// LeastAge is the shortest interval that is served in the background. With a shorter one, callers compare what they use.
	LeastAge = 5 * time.Second

	// mountsKeep is how long a mount may use an answer without asking again, with a margin.
	mountsKeep = 6 * time.Minute

	tick        = 250 * time.Millisecond
	tasksAtOnce = 8
)

// RefreshNamespace is what is known.
type RefreshNamespace interface {
	Resolve(path string) (metastore.Resolution, error)
	Get(id int64) (n metastore.Inode, path string, err error)
}

// RefreshLoader compares sources with the namespace, and applies what differs.
type RefreshLoader interface {
	// Flat reports whether the source of a mount can list a tree at once.
	Flat(m metastore.Mount) bool
	// Compare makes a listing. It is no error if that is cut short because the directory has changed.
	Compare(ctx context.Context, c Comparison) error
	// ComparePath looks up one name.
	ComparePath(ctx context.Context, path string) error
}

// Comparison is a listing that the refresh asks for. In a directory that is not loaded, only the known names count.
type Comparison struct {
	Path string
	Flat bool // of all below the directory
	// Page is called after each page, and reports whether to go on.
	Page func(entries int, last bool) bool
	// Compared is called, perhaps concurrently, for each directory that has been compared to its end.
	Compared func(dir int64)
}

// RefreshOptions are what a [Refresher] needs.
type RefreshOptions struct {
	Namespace RefreshNamespace
	Loader    RefreshLoader
	Mounted   func() bool // reports whether any client keeps answers, as mounts do
	Log       *slog.Logger
}

// Refresher keeps the directories that are in use fresh, for one leadership.
type Refresher struct {
	*RefreshTable
	options RefreshOptions
	slots   *semaphore.Weighted

	mu    sync.Mutex // held while tasks are planned, so that none ends meanwhile. It comes before the lock of the table
	trees []*job     // the jobs that list a tree flat
}

// job is a task from when it is planned until it ends.
type job struct {
	task
	joined []directory // have come into use since, in the tree that it lists
}

// NewRefresher returns a Refresher to which nothing is in use yet.
func NewRefresher(o RefreshOptions) *Refresher {
	return &Refresher{RefreshTable: newTable(), options: o, slots: semaphore.NewWeighted(tasksAtOnce)}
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
			if !retry.For(ctx, tick) {
				return
			}
		}
	}
}

// startDue reports whether anything is left to watch.
func (r *Refresher) startDue(ctx context.Context, running *sync.WaitGroup) (more bool) {
	var keep time.Duration
	if r.options.Mounted() {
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
		flat := r.options.Loader.Flat(mount)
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
	_, path, err := r.options.Namespace.Get(dir)
	if err == nil {
		at, err = r.options.Namespace.Resolve(path)
	}
	return at, err == nil && at.Mount.ID != 0 && at.Inode != nil && at.Inode.ID == dir
}

func (r *Refresher) perform(ctx context.Context, mount metastore.Mount, j *job) {
	if r.slots.Acquire(ctx, 1) != nil {
		return
	}
	defer r.slots.Release(1)
	c := &comparison{RefreshOptions: r.options, table: r.RefreshTable, mount: mount, began: time.Now()}
	err := c.run(ctx, j.task)
	if err != nil && ctx.Err() == nil {
		r.options.Log.Warn("cannot compare a directory with its source", "path", j.path, "err", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trees = slices.DeleteFunc(r.trees, func(other *job) bool { return other == j })
	r.end(slices.Concat(j.dirs, j.joined), c.began, err != nil)
}
