package shell

import (
	"context"
	"iter"
	"sync"

	"goosefs/internal/client"

	"golang.org/x/sync/errgroup"
)

// parallel is how many files, or directories, a command works on at a time.
const parallel = 8

// tree yields what is below a directory, in a fixed order: its children by name, then what is below each of them. A
// directory that goes away meanwhile is passed over. The sequence ends after the first error.
func tree(ctx context.Context, c cluster, dir string, o client.StatOptions) iter.Seq2[client.Info, error] {
	return look{asked: o}.tree(ctx, c, dir)
}

// ownTree is tree for a change: it does not enter followed links.
func ownTree(ctx context.Context, c cluster, dir string, o client.StatOptions) iter.Seq2[client.Info, error] {
	return look{asked: o, stopAtLinks: true}.tree(ctx, c, dir)
}

func (l look) tree(ctx context.Context, c cluster, dir string) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		l, err := l.into(ctx, c, dir)
		if err != nil {
			yield(client.Info{}, err)
			return
		}
		walk(ctx, c, dir, l, true, yield)
	}
}

// look is how directories are listed: as the user asked, or, where the masters have looked at a whole tree, as it is known.
type look struct {
	asked, now  client.StatOptions
	stopAtLinks bool
}

// into is the look at what is below dir. The masters look at all of a mount at once, if they can.
func (l look) into(ctx context.Context, c cluster, dir string) (look, error) {
	loaded, err := c.LoadTree(ctx, dir, l.asked)
	if l.now = l.asked; loaded {
		l.now = client.StatOptions{MaxAge: -1}
	}
	return l, err
}

// lookBelow is the look at a directory within one that is looked at by l.
func (l look) lookBelow(ctx context.Context, c cluster, dir client.Info) (look, error) {
	if !dir.MountPoint {
		return l, nil
	}
	return l.into(ctx, c, dir.Path)
}

// walk says whether to go on. It never keeps a listing open while it lists another one.
func walk(ctx context.Context, c cluster, dir string, l look, top bool, yield func(client.Info, error) bool) bool {
	var below []client.Info
	for info, err := range c.List(ctx, dir, l.now) {
		if isNotExist(err) && !top {
			return true
		}
		if !yield(info, err) || err != nil {
			return false
		}
		if info.Dir && !(l.stopAtLinks && info.FollowedLink != "") {
			below = append(below, client.Info{Path: info.Path, MountPoint: info.MountPoint})
		}
	}
	for _, dir := range below {
		l, err := l.lookBelow(ctx, c, dir)
		if err != nil {
			yield(client.Info{}, err)
			return false
		}
		if !walk(ctx, c, dir.Path, l, false, yield) {
			return false
		}
	}
	return true
}

// visit calls do with all that is below a directory, many directories at a time, in no order. do is called by one
// goroutine at a time. A file visits itself.
func visit(ctx context.Context, c cluster, dir string, o client.StatOptions, do func(client.Info)) error {
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	var list func(dir string, l look, top bool) error
	list = func(dir string, l look, top bool) error {
		var below []client.Info
		for info, err := range c.List(ctx, dir, l.now) {
			if isNotExist(err) && !top {
				return nil
			}
			if err != nil {
				return err
			}
			if info.Dir {
				below = append(below, client.Info{Path: info.Path, MountPoint: info.MountPoint})
			}
			mu.Lock()
			do(info)
			mu.Unlock()
		}
		for _, dir := range below {
			l, err := l.lookBelow(ctx, c, dir)
			if err != nil {
				return err
			}
			if group.TryGo(func() error { return list(dir.Path, l, false) }) {
				continue
			}
			if err := list(dir.Path, l, false); err != nil {
				return err
			}
		}
		return nil
	}
	group.Go(func() error {
		l, err := look{asked: o}.into(ctx, c, dir)
		if err != nil {
			return err
		}
		return list(dir, l, true)
	})
	return group.Wait()
}

// inParallel calls do for each item, several at a time, and done with the results, in the order of the items and on
// the caller's goroutine. It ends early when done returns an error, which cancels what runs, when the items do, and when
// ctx ends. It never leaves a goroutine behind.
func inParallel[T any](ctx context.Context, items iter.Seq2[T, error], do func(context.Context, T) error, done func(T, error) error) error {
	return inParallelOf(ctx, parallel, items, do, done)
}

// inParallelOf is inParallel for so many items at a time.
func inParallelOf[T any](ctx context.Context, parallel int, items iter.Seq2[T, error], do func(context.Context, T) error, done func(T, error) error) error {
	type job struct {
		item   T
		result chan error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	jobs := make(chan job, 4*parallel) // in order; finished ones wait here for a slow one before them
	slots := make(chan struct{}, parallel)
	var running sync.WaitGroup
	var ended error // why there are no more items
	running.Go(func() {
		defer close(jobs)
		for item, err := range items {
			if ended = err; err != nil {
				return
			}
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				ended = ctx.Err()
				return
			}
			j := job{item, make(chan error, 1)}
			running.Go(func() {
				j.result <- do(ctx, item)
				<-slots
			})
			jobs <- j
		}
	})
	var failed error
	for j := range jobs {
		err := <-j.result
		if failed == nil {
			if failed = done(j.item, err); failed != nil {
				cancel()
			}
		}
	}
	running.Wait()
	if failed == nil {
		failed = ended
	}
	return failed
}

// each yields the values of a list.
func each[T any](list []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, x := range list {
			if !yield(x, nil) {
				return
			}
		}
	}
}
