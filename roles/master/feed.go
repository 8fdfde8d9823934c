package master

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/access"

	"google.golang.org/grpc"
)

// FORMERLY Package feed serves the changes of a tree to watchers.
//
// The metastore keeps the latest changes on every master. Each watcher reads them at its own pace, so a slow one delays nobody: it
// is told in the end that its cursor is too old. view.go chooses what a watcher sees, and tree.go keeps its tree in use, so that changes in
// the source are found.

const (
	batchChanges = 256 // with two paths of the greatest length each, they fit into a message
	beatEvery    = time.Second
)

// feedSources brings what the sources hold into the namespace. Its calls count as uses for the background refresh.
type feedSources interface {
	// Interval returns how old what is known of a path may be; negative: any age.
	Interval(path string) time.Duration
	Stat(ctx context.Context, path string, age time.Duration) (metastore.Resolution, error)
	List(ctx context.Context, dir metastore.Resolution, age time.Duration) (metastore.Resolution, error)
	// LoadTree loads all below a directory, if that is cheaper than listing each directory.
	LoadTree(ctx context.Context, path string, age time.Duration) error
}

// feedService implements [clusterpb.FeedServer].
type feedService struct {
	clusterpb.UnimplementedFeedServer
	History string // within which cursors are valid
	Store   *metastore.Store
	Checker *access.Checker
	Sources feedSources
	// Linearize returns when the store has all that anybody was told. It fails unless this master leads.
	Linearize func(context.Context) error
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
	t := newTree(s, root)
	var at metastore.Position
	if req.GetCursor() != "" {
		at, err = s.positionOf(root, req.GetCursor())
	} else {
		at, err = s.begin(ctx, t, req.GetCached())
	}
	if err != nil {
		return err
	}
	if _, _, _, err := s.Store.Changes(at, 1); err != nil {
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
	if err := s.Linearize(ctx); err != nil {
		return err
	}
	return s.Checker.Check(ctx, access.List, root)
}

// begin returns the position of a new watcher. Its tree is loaded first, or each name would be reported when somebody first lists it.
func (s *feedService) begin(ctx context.Context, t *tree, cached bool) (at metastore.Position, err error) {
	r, err := s.Sources.Stat(ctx, t.root, t.ageOf(t.root))
	if refused := s.Checker.Check(ctx, access.List, t.root); refused != nil { // more of the path may be known now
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
	return s.Store.FeedEnd(), s.Linearize(ctx)
}

func (s *feedService) send(ctx context.Context, t *tree, at metastore.Position, send func(*clusterpb.FeedBatch) error) error {
	beat := time.NewTicker(beatEvery)
	defer beat.Stop()
	for due := false; ; {
		changes, next, more, err := s.Store.Changes(at, batchChanges)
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
func (s *feedService) show(ctx context.Context, t *tree, changes []metastore.Change) (shown []*clusterpb.FeedChange) {
	if len(changes) == 0 {
		return nil
	}
	allowed := map[*metastore.Directory]bool{}
	v := view{root: t.root, rootNow: t.rootNow, mayList: func(d *metastore.Directory) bool {
		ok, known := allowed[d]
		if !known {
			ok = s.Checker.MayListBoth(ctx, d)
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
	return fmt.Sprintf("%s-%d-%d", s.History, p.Command, p.Index)
}

func (s *feedService) positionOf(root, cursor string) (p metastore.Position, err error) {
	history, numbers, _ := strings.Cut(cursor, "-")
	command, index, _ := strings.Cut(numbers, "-")
	p.Command, err = strconv.ParseUint(command, 10, 64)
	within, malformed := strconv.ParseUint(index, 10, 32)
	switch p.Index = uint32(within); {
	case err != nil || malformed != nil:
		return p, errorf(root, syscall.EINVAL, "%q is not a cursor of goosefs fs watch", cursor)
	case history != s.History:
		return p, errorf(root, syscall.ERANGE, "The cursor %s is of another cluster, or from before a restore or recovery; %s", cursor, startAnew)
	}
	return p, nil
}

const startAnew = "watch without a cursor, and then list the tree"

func (s *feedService) refusal(root string, at metastore.Position, err error) error {
	switch {
	case errors.Is(err, metastore.ErrChangesDropped):
		return errorf(root, syscall.ERANGE, "The cursor %s is too old: the changes after it are no longer kept (goosefs.master.watch.changes.max); %s", s.cursorOf(at), startAnew)
	case errors.Is(err, metastore.ErrNoSuchPosition):
		return errorf(root, syscall.EINVAL, "%q is not a cursor of goosefs fs watch", s.cursorOf(at))
	}
	return err
}

func errorf(path string, errno syscall.Errno, format string, args ...any) error {
	return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: &fs.PathError{Op: "watch", Path: path, Err: errno}}
}
