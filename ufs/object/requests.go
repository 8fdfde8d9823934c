package object

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// do runs one operation on the store until it succeeds, fails for good, or takes too long.
func (u *UFS) do(ctx context.Context, op, name string, f func(context.Context) error) error {
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	return u.doLong(ctx, op, name, f)
}

// doLong is do for an operation that takes as long as it has bytes. Only silence ends it.
func (u *UFS) doLong(ctx context.Context, op, name string, f func(context.Context) error) error {
	return u.Link().Do(ctx, func(ctx context.Context) error { return u.once(ctx, op, name, f) })
}

// once makes one attempt.
func (u *UFS) once(ctx context.Context, op, name string, f func(context.Context) error) error {
	if ctx.Err() != nil {
		return ufs.Ended(op, u.path(name), context.Cause(ctx))
	}
	return u.explain(ctx, op, name, f(ctx))
}

// explain turns the error of a request or of its body into the caller's.
func (u *UFS) explain(ctx context.Context, op, name string, err error) error {
	var known *fs.PathError
	if err == nil || errors.As(err, &known) {
		return err
	}
	path := u.path(name)
	if ctx.Err() != nil && !errors.Is(err, link.ErrTurn) {
		return ufs.Ended(op, path, context.Cause(ctx))
	}
	var reason *ufs.Reason
	if errors.As(err, &reason) {
		if denied := store.Details(err).Denied; denied.Name != "" {
			reason = new(*reason)
			reason.Text = u.rights().Advice(denied).AppendTo(reason.Text)
		}
		return &fs.PathError{Op: op, Path: path, Err: reason}
	}
	return &fs.PathError{Op: op, Path: path, Err: store.Unanswered(err)}
}

// rights returns what the store's maker calls them.
func (u *UFS) rights() store.RightNames {
	scheme, _, _ := strings.Cut(strings.ToLower(u.opt.URI), "://")
	return store.RightsOf(scheme)
}

// head describes one object, metadata included.
func (u *UFS) head(ctx context.Context, op, name string) (o store.Object, err error) {
	err = u.do(ctx, op, name, func(ctx context.Context) (err error) {
		o, err = u.store.Head(ctx, u.key(name), "")
		return err
	})
	return o, err
}

// storeClock follows the store's clock by the Date of its answers. It runs up to a second late. The zero value is this host's clock.
type storeClock struct{ ahead atomic.Int64 }

func (c *storeClock) set(date time.Time) {
	if !date.IsZero() {
		c.ahead.Store(int64(time.Until(date)))
	}
}

// now returns seconds since 1970.
func (c *storeClock) now() int64 { return c.convert(time.Now()).Unix() }

// convert returns the store's time at an instant of this host's clock.
func (c *storeClock) convert(t time.Time) time.Time { return t.Add(time.Duration(c.ahead.Load())) }

// usualWriteInterval is the least time between two writes of one key at the stores that have such a limit.
const usualWriteInterval = time.Second

// spacing keeps the writes of each name apart. The store would answer 429 to the second one, which slows down all requests of the
// mount. The zero value is ready.
type spacing struct {
	mu struct {
		sync.Mutex
		next  map[string]time.Time // by name: when it may be written again
		swept time.Time
	}
}

// note records a write. With an interval of zero it does nothing.
func (s *spacing) note(name string, interval time.Duration) {
	if interval <= 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.mu.next == nil {
		s.mu.next = map[string]time.Time{}
	}
	if now.Sub(s.mu.swept) > interval {
		maps.DeleteFunc(s.mu.next, func(_ string, next time.Time) bool { return next.Before(now) })
		s.mu.swept = now
	}
	s.mu.next[name] = now.Add(interval)
}

// wait returns when a name may be written, or when the context ends.
func (s *spacing) wait(ctx context.Context, name string) {
	s.mu.Lock()
	next := s.mu.next[name]
	s.mu.Unlock()
	ufs.Sleep(ctx, time.Until(next))
}

// nameLocks is a lock for each name. The zero value is ready.
type nameLocks struct {
	held sync.Map // name → channel that is closed by the unlock
}

// lock waits until nobody else holds a name, or the context ends.
func (l *nameLocks) lock(ctx context.Context, name string) (unlock func(), err error) {
	own := make(chan struct{})
	for {
		other, taken := l.held.LoadOrStore(name, own)
		if !taken {
			return func() {
				l.held.Delete(name)
				close(own)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
