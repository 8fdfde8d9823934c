// Package refresh compares the directories that are in use with their sources in the background, before what is known of them gets too old.
//
// A comparison only reads. That nothing has changed is kept in the leader's memory, so it costs the journal and the mounts nothing. What
// differs is loaded again in the ordinary way, which guards against concurrent writes and notifies the mounts.
//
// table.go records what is in use and how old it is, plan.go chooses the requests, and compare.go makes them.
//
// How are changes in the source found? The leader notes what is in use, and compares it in the background, by flat listings where they pay.
// It loads only what differs (table.go, plan.go).
package refresh

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sleep"
	"goosefs/ufs"
)

const (
	// LeastAge is the shortest interval that is served in the background. With a shorter one, callers compare what they use.
	LeastAge = 5 * time.Second

	// mountsKeep is how long a mount may use an answer without asking again, with a margin.
	mountsKeep = 6 * time.Minute

	tick        = 250 * time.Millisecond
	tasksAtOnce = 8
)

// Namespace is what is known.
type Namespace interface {
	Resolve(path string) (metastore.Resolution, error)
	Get(id int64) (n metastore.Inode, path string, err error)
	List(dir int64, after string, limit int) ([]metastore.Inode, error)
}

// Loader reads sources, and brings what they hold into the namespace.
type Loader interface {
	// Read calls read with the source of a mount.
	Read(ctx context.Context, m metastore.Mount, read func(context.Context, ufs.UFS) error) error
	// Flat reports whether the source of a mount is a [ufs.Flat].
	Flat(m metastore.Mount) bool
	// Describe adds the attributes that may have changed to entries of a directory, from a request that began at a time.
	Describe(ctx context.Context, u ufs.UFS, dir metastore.Resolution, infos []ufs.Info, began time.Time) error
	// Same reports whether loading an entry of a source would leave its inode as it is.
	Same(m metastore.Mount, n *metastore.Inode, info ufs.Info) bool
	// LoadPath and LoadDirectory load one name, and all names of a directory, as they are at a time or later.
	LoadPath(ctx context.Context, path string, since time.Time) error
	LoadDirectory(ctx context.Context, path string, since time.Time) error
}

// Options are what a [Refresher] needs.
type Options struct {
	Namespace Namespace
	Loader    Loader
	Mounted   func() bool // reports whether any client keeps answers, as mounts do
	Log       *slog.Logger
}

// Refresher keeps the directories that are in use fresh, for one leadership.
type Refresher struct {
	*Table
	options Options
	slots   *semaphore.Weighted
}

// New returns a Refresher to which nothing is in use yet.
func New(o Options) *Refresher {
	return &Refresher{Table: newTable(), options: o, slots: semaphore.NewWeighted(tasksAtOnce)}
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
			if !sleep.For(ctx, tick) {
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
	used, more := r.due(time.Now(), keep)
	for _, dirs := range r.byMount(used) {
		mount := dirs[0].mount
		flat := r.options.Loader.Flat(mount)
		for _, t := range plan(dirs, flat, r.sizeOf) {
			r.begin(t, flat)
			running.Go(func() { r.perform(ctx, mount, t) })
		}
	}
	return more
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

func (r *Refresher) perform(ctx context.Context, mount metastore.Mount, t task) {
	if r.slots.Acquire(ctx, 1) != nil {
		return
	}
	defer r.slots.Release(1)
	c := &comparison{Options: r.options, table: r.Table, mount: mount, began: time.Now()}
	err := c.run(ctx, t)
	if err != nil && ctx.Err() == nil {
		r.options.Log.Warn("cannot compare a directory with its source", "path", t.path, "err", err)
	}
	r.end(t.dirs, c.began, err != nil)
}
