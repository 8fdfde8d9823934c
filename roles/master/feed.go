package master

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"

	"google.golang.org/grpc"
)

const (
	batchChanges = 256 // with two paths of the greatest length each, they fit into a message
	beatEvery    = time.Second
)

// feedService serves the changes of a tree to watchers.
//
// The metastore keeps the latest changes on every master. Each watcher reads them at its own pace, so a slow one delays nobody: it
// is told in the end that its cursor is too old. A [feedView] chooses what a watcher sees, and a [watchedTree] keeps its tree in use, so that
// changes in the source are found.
type feedService struct {
	clusterpb.UnimplementedFeedServer
	core *core.Core
}

// WatchChanges sends the changes of a tree until the caller leaves, or this master no longer leads.
func (s *feedService) WatchChanges(req *clusterpb.FeedRequest, stream grpc.ServerStreamingServer[clusterpb.FeedBatch]) error {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	root, err := metastore.CleanPath("watch", req.GetPath())
	if err == nil {
		err = s.admit(ctx, root)
	}
	if err != nil {
		return err
	}
	t := &watchedTree{core: s.core, root: root, newDirs: make(chan string, mostNewDirs), overflow: make(chan struct{}, 1), pause: mostWalkPause}
	var at metastore.Position
	if req.GetCursor() != "" {
		at, err = s.positionOf(root, req.GetCursor())
	} else {
		at, err = s.begin(ctx, t, req.GetCached())
	}
	if err != nil {
		return err
	}
	if _, _, _, err := s.core.Store.Changes(at, 1); err != nil {
		return s.refusal(root, at, err)
	}
	if err := stream.Send(&clusterpb.FeedBatch{Cursor: s.cursorOf(at), Warning: t.takeWarning()}); err != nil {
		return err
	}
	if !req.GetCached() {
		background.Go(func() { t.keepInUse(ctx) })
	}
	return s.send(ctx, t, at, stream.Send)
}

// admit fails unless this master leads, and the caller may list the path.
func (s *feedService) admit(ctx context.Context, root string) error {
	if err := s.core.Confirm(ctx); err != nil {
		return err
	}
	return s.core.Rights.Check(ctx, access.List, root)
}

// begin returns the position of a new watcher. Its tree is loaded first, or each name would be reported when somebody first lists it.
func (s *feedService) begin(ctx context.Context, t *watchedTree, cached bool) (at metastore.Position, err error) {
	r, err := s.core.Metadata.Stat(ctx, t.root, t.ageOf(t.root))
	if refused := s.core.Rights.Check(ctx, access.List, t.root); refused != nil { // more of the path may be known now
		return at, refused
	}
	if err == nil && r.Inode == nil {
		err = r.Absent("watch")
	}
	if err != nil {
		return at, err
	}
	if !cached {
		t.load(ctx, t.root)
	}
	return s.core.Store.FeedEnd(), s.core.Confirm(ctx)
}

func (s *feedService) send(ctx context.Context, t *watchedTree, at metastore.Position, send func(*clusterpb.FeedBatch) error) error {
	beat := time.NewTicker(beatEvery)
	defer beat.Stop()
	for due := false; ; {
		changes, next, more, err := s.core.Store.Changes(at, batchChanges)
		if err != nil {
			return s.refusal(t.root, at, err)
		}
		at = next
		if shown := s.show(ctx, t, changes); len(shown) > 0 || due {
			if err := send(&clusterpb.FeedBatch{Changes: shown, Cursor: s.cursorOf(at), Warning: t.takeWarning()}); err != nil {
				return err
			}
		}
		if more == nil {
			now := make(chan struct{})
			close(now)
			more = now
		}
		select {
		case <-more:
			due = false
		case <-beat.C:
			due, err = true, s.admit(ctx, t.root)
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
}

// show returns what the caller sees of some changes.
func (s *feedService) show(ctx context.Context, t *watchedTree, changes []metastore.Change) (shown []*clusterpb.FeedChange) {
	if len(changes) == 0 {
		return nil
	}
	allowed := map[*metastore.Directory]bool{}
	v := feedView{root: t.root, rootNow: t.rootNow, mayList: func(d *metastore.Directory) bool {
		ok, known := allowed[d]
		if !known {
			ok = s.core.Rights.MayListBoth(ctx, d)
			allowed[d] = ok
		}
		return ok
	}}
	for _, c := range changes {
		if seen := v.of(c); seen != nil {
			seen.Cursor = s.cursorOf(c.At)
			shown = append(shown, seen)
			t.note(seen)
		}
	}
	return shown
}

func (s *feedService) cursorOf(p metastore.Position) string {
	return fmt.Sprintf("%s-%d-%d", s.core.History, p.Command, p.Index)
}

func (s *feedService) positionOf(root, cursor string) (p metastore.Position, err error) {
	history, numbers, _ := strings.Cut(cursor, "-")
	command, index, _ := strings.Cut(numbers, "-")
	p.Command, err = strconv.ParseUint(command, 10, 64)
	within, malformed := strconv.ParseUint(index, 10, 32)
	switch p.Index = uint32(within); {
	case err != nil || malformed != nil:
		return p, metastore.NewError("watch", root, syscall.EINVAL, "%q is not a cursor of goosefs fs watch", cursor)
	case history != string(s.core.History):
		return p, metastore.NewError("watch", root, syscall.ERANGE, "The cursor %s is of another cluster, or from before a restore or recovery; %s", cursor, startAnew)
	}
	return p, nil
}

const startAnew = "watch without a cursor, and then list the tree"

func (s *feedService) refusal(root string, at metastore.Position, err error) error {
	switch {
	case errors.Is(err, metastore.ErrChangesDropped):
		return metastore.NewError("watch", root, syscall.ERANGE, "The cursor %s is too old: the changes after it are no longer kept (goosefs.master.watch.changes.max); %s", s.cursorOf(at), startAnew)
	case errors.Is(err, metastore.ErrNoSuchPosition):
		return metastore.NewError("watch", root, syscall.EINVAL, "%q is not a cursor of goosefs fs watch", s.cursorOf(at))
	}
	return err
}

// feedView decides what one watcher sees of a change. A rename of which it sees only one end is a creation or a removal.
type feedView struct {
	root    string
	rootNow func() *metastore.Inode // nil: there is none
	mayList func(*metastore.Directory) bool
}

// of returns nil if the watcher sees nothing.
func (v feedView) of(c metastore.Change) *clusterpb.FeedChange {
	renamed := c.Kind == metastore.Renamed
	from, to := renamed && v.shows(c.From, c.Dir), v.shows(c.Entry, c.Dir)
	kind, at := clusterpb.FeedChange_Kind(c.Kind), c.Entry
	switch {
	case !from && !to:
		return v.fromAbove(c)
	case from && !to:
		kind, at = clusterpb.FeedChange_REMOVE, c.From
	case renamed && !from:
		kind = clusterpb.FeedChange_CREATE
	}
	seen := &clusterpb.FeedChange{Kind: kind, Path: []byte(at.Path()), Dir: c.Dir, Length: c.Length, TimeMs: c.Time, FromSource: c.FromSource}
	if seen.Populated = kind == clusterpb.FeedChange_CREATE && c.Populated; from && to {
		seen.From = []byte(c.From.Path())
	}
	return seen
}

func (v feedView) shows(p metastore.Place, dir bool) bool {
	if p.In.Path == v.root || metastore.PathBelow(p.In.Path, v.root) {
		return v.mayList(p.In)
	}
	return p.Path() == v.root && (dir || v.mayList(p.In))
}

// fromAbove returns what a change of a directory above the watched path does to that path.
func (v feedView) fromAbove(c metastore.Change) *clusterpb.FeedChange {
	seen := func(kind clusterpb.FeedChange_Kind) *clusterpb.FeedChange {
		return &clusterpb.FeedChange{Kind: kind, Path: []byte(v.root), Dir: true, TimeMs: c.Time, FromSource: c.FromSource}
	}
	switch renamed := c.Kind == metastore.Renamed; {
	case !c.Populated:
	case c.Kind == metastore.Removed && metastore.PathBelow(v.root, c.Entry.Path()), renamed && metastore.PathBelow(v.root, c.From.Path()):
		return seen(clusterpb.FeedChange_REMOVE)
	case renamed && metastore.PathBelow(v.root, c.Entry.Path()):
		if n := v.rootNow(); n != nil {
			created := seen(clusterpb.FeedChange_CREATE)
			created.Dir, created.Populated, created.Length = n.Dir, n.Dir, n.Length
			return created
		}
	}
	return nil
}

const (
	mostWalkPause = 30 * time.Second
	mostNewDirs   = 1024 // that wait to be loaded; with more, all of the tree is walked
)

// watchedTree keeps all directories that a watcher may list loaded and in use. The background refresh and bucket events then find their changes.
// It is walked twice in each sync interval, and a walk asks the source only about what is new.
type watchedTree struct {
	core *core.Core
	root string

	newDirs  chan string
	overflow chan struct{} // a token: a new directory is missing from newDirs
	pause    time.Duration // between walks; of the goroutine that walks
	loaded   bool          // the same

	mu struct {
		sync.Mutex
		warning, told string
	}
}

// ageOf is the sync interval of a path, but never so short that each walk would list it.
func (t *watchedTree) ageOf(p string) metasync.MaxAge {
	age := t.core.Settings.MaxAgeFor(p, nil)
	if age < 0 {
		return age
	}
	return max(age, metasync.MaxAge(metasync.LeastAge))
}

func (t *watchedTree) rootNow() *metastore.Inode {
	r, _ := t.core.Store.Resolve(t.root) // a closed store has none
	return r.Inode
}

// note has a directory loaded that has come into the tree.
func (t *watchedTree) note(c *clusterpb.FeedChange) {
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

func (t *watchedTree) keepInUse(ctx context.Context) {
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
func (t *watchedTree) load(ctx context.Context, dir string) {
	if t.core.Rights.Check(ctx, access.ListTree, dir) == nil {
		_, _ = t.core.Metadata.LoadTree(ctx, dir, t.ageOf(dir)) // the walk finds out which directory is at fault
	}
	t.walk(ctx, dir)
	t.loaded = true
}

func (t *watchedTree) walk(ctx context.Context, top string) {
	warning := ""
	for todo := []string{top}; len(todo) > 0 && ctx.Err() == nil; {
		dir := todo[len(todo)-1]
		subdirs, err := t.visit(ctx, dir)
		todo = append(todo[:len(todo)-1], subdirs...)
		if err != nil && warning == "" && !errors.Is(err, syscall.ENOENT) && !errors.Is(err, syscall.ENOTDIR) {
			warning = fmt.Sprintf("changes in the source of %q may be missing: %q", dir, t.core.Rights.Conceal(ctx, err))
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if warning != "" || top == t.root {
		t.mu.warning = warning
	}
}

// visit uses one path, and returns the directories in it.
func (t *watchedTree) visit(ctx context.Context, p string) (subdirs []string, err error) {
	if t.core.Rights.Check(ctx, access.List, p) != nil {
		return nil, nil
	}
	age := t.ageOf(p)
	if age > 0 {
		t.pause = min(t.pause, time.Duration(age)/2)
	}
	r, err := t.core.Metadata.Stat(ctx, p, age)
	if err == nil && r.Inode != nil && r.Inode.Dir {
		r, err = t.core.Metadata.List(ctx, r, age)
	}
	for after, full := "", r.Inode != nil && r.Inode.Dir; err == nil && full; {
		var page []metastore.Inode
		page, err = t.core.Store.List(r.Inode.ID, after, core.ListPage)
		for i := range page {
			if after = page[i].Name; page[i].Dir {
				subdirs = append(subdirs, path.Join(p, after))
			}
		}
		full = len(page) == core.ListPage
	}
	return subdirs, err
}

// takeWarning returns the warning of the last walk, unless it was returned before.
func (t *watchedTree) takeWarning() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.warning == t.mu.told {
		return ""
	}
	t.mu.told = t.mu.warning
	return t.mu.told
}
