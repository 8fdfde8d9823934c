package master

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/metasync"
)

const (
	mostWalkPause = 30 * time.Second
	mostNewDirs   = 1024 // that wait to be loaded; with more, all of the tree is walked
	listPage      = 1000
)

// tree keeps all directories that a watcher may list loaded and in use. The background refresh and bucket events then find their changes.
// It is walked twice in each sync interval, and a walk asks the source only about what is new.
type tree struct {
	store   *metastore.Store
	checker *access.Checker
	sources feedSources
	root    string

	newDirs  chan string
	overflow chan struct{} // a token: a new directory is missing from newDirs
	pause    time.Duration // between walks; of the goroutine that walks
	loaded   bool          // the same

	mu struct {
		sync.Mutex
		warning, told string
	}
}

func newTree(s *feedService, root string) *tree {
	return &tree{
		store: s.Store, checker: s.Checker, sources: s.Sources, root: root,
		newDirs: make(chan string, mostNewDirs), overflow: make(chan struct{}, 1), pause: mostWalkPause,
	}
}

// ageOf is the sync interval of a path, but never so short that each walk would list it.
func (t *tree) ageOf(p string) time.Duration {
	age := t.sources.Interval(p)
	if age < 0 {
		return age
	}
	return max(age, metasync.LeastAge)
}

func (t *tree) rootNow() *metastore.Inode {
	r, _ := t.store.Resolve(t.root) // a closed store has none
	return r.Inode
}

// note has a directory loaded that has come into the tree.
func (t *tree) note(c *clusterpb.FeedChange) {
	if !c.GetDir() || c.GetKind() != clusterpb.FeedChange_CREATE {
		return
	}
	select {
	case t.newDirs <- string(c.GetPath()):
	default:
		select {
		case t.overflow <- struct{}{}:
		default:
		}
	}
}

func (t *tree) keepInUse(ctx context.Context) {
	if !t.loaded {
		t.load(ctx, t.root)
	}
	for walked := time.Now(); ; {
		select {
		case dir := <-t.newDirs:
			t.load(ctx, dir)
			continue
		case <-t.overflow:
		case <-time.After(time.Until(walked.Add(t.pause))):
		case <-ctx.Done():
			return
		}
		t.pause = mostWalkPause
		t.walk(ctx, t.root)
		walked = time.Now()
	}
}

// load is walk for a directory of which little may be known.
func (t *tree) load(ctx context.Context, dir string) {
	if t.checker.Check(ctx, access.ListTree, dir) == nil {
		_ = t.sources.LoadTree(ctx, dir, t.ageOf(dir)) // the walk finds out which directory is at fault
	}
	t.walk(ctx, dir)
	t.loaded = true
}

func (t *tree) walk(ctx context.Context, top string) {
	warning := ""
	for todo := []string{top}; len(todo) > 0 && ctx.Err() == nil; {
		dir := todo[len(todo)-1]
		subdirs, err := t.visit(ctx, dir)
		todo = append(todo[:len(todo)-1], subdirs...)
		if err != nil && warning == "" && !errors.Is(err, syscall.ENOENT) && !errors.Is(err, syscall.ENOTDIR) {
			warning = fmt.Sprintf("changes in the source of %q may be missing: %q", dir, t.checker.Conceal(ctx, err))
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if warning != "" || top == t.root {
		t.mu.warning = warning
	}
}

// visit uses one path, and returns the directories in it.
func (t *tree) visit(ctx context.Context, p string) (subdirs []string, err error) {
	if t.checker.Check(ctx, access.List, p) != nil {
		return nil, nil
	}
	age := t.ageOf(p)
	if age > 0 {
		t.pause = min(t.pause, age/2)
	}
	r, err := t.sources.Stat(ctx, p, age)
	if err == nil && r.Inode != nil && r.Inode.Dir {
		r, err = t.sources.List(ctx, r, age)
	}
	for after, full := "", r.Inode != nil && r.Inode.Dir; err == nil && full; {
		var page []metastore.Inode
		page, err = t.store.List(r.Inode.ID, after, listPage)
		for i := range page {
			if after = page[i].Name; page[i].Dir {
				subdirs = append(subdirs, path.Join(p, after))
			}
		}
		full = len(page) == listPage
	}
	return subdirs, err
}

// takeWarning returns the warning of the last walk, unless it was returned before.
func (t *tree) takeWarning() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.warning == t.mu.told {
		return ""
	}
	t.mu.told = t.mu.warning
	return t.mu.told
}
