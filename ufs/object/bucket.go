package object

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// bucket makes the single requests of a mount. It maps names to keys, repeats what has failed, words the errors, and reads versions
// (read.go). Every other part embeds it.
type bucket struct {
	opt       Options
	log       *slog.Logger
	prefix    string // of all keys: empty, or with a slash at its end
	store     store.Store
	transport *link.Transport

	leftovers atomic.Bool // the store lists directories that have no keys any more
	redates   atomic.Bool // the store changes the time of a version that is replaced
	clock     storeClock
	writes    spacing

	warned sync.Map // kinds of trouble already logged at warning level: string → struct{}
}

// openBucket does not connect.
func openBucket(opt Options) (*bucket, error) {
	opt = opt.withDefaults()
	b := &bucket{opt: opt, log: opt.Logger, transport: newTransport(opt)}
	prefix, err := ufs.CleanName(opt.Prefix)
	if err != nil {
		return nil, errors.New("the path has empty, dotted or unsafe elements")
	} else if prefix != "" {
		b.prefix = prefix + "/"
	}
	b.store, err = opt.backend().Open(b.transport)
	return b, err
}

// Close ends idle connections. Readers that are open go on.
func (b *bucket) Close() error {
	b.transport.CloseIdleConnections()
	return nil
}

// CountOn implements [link.Metered].
func (b *bucket) CountOn(m *link.RequestMeter) { b.Link().CountOn((*link.Meter)(m)) }

// Link returns the link that carries all requests of the mount.
func (b *bucket) Link() *link.Link { return b.transport.Link }

// key is the object's key for a clean name.
func (b *bucket) key(name string) string { return b.prefix + name }

// folder is what the keys of everything in a directory begin with.
func (b *bucket) folder(name string) string {
	if name == "" {
		return b.prefix
	}
	return b.prefix + name + "/"
}

// path is the full path of a name, for errors.
func (b *bucket) path(name string) string { return strings.TrimSuffix(b.opt.URI, "/") + "/" + name }

func (b *bucket) failed(op, name string, errno syscall.Errno, text string) error {
	if text == "" {
		return &fs.PathError{Op: op, Path: b.path(name), Err: errno}
	}
	return &fs.PathError{Op: op, Path: b.path(name), Err: &ufs.Reason{Errno: errno, Text: text}}
}

// enter checks the name of a call that begins.
func (b *bucket) enter(ctx context.Context, op, name string) (string, error) {
	cleaned, err := ufs.CleanName(name)
	if err != nil {
		return "", &fs.PathError{Op: op, Path: b.path(name), Err: err}
	}
	if ctx.Err() != nil {
		return "", ufs.Ended(op, b.path(cleaned), context.Cause(ctx))
	}
	return cleaned, nil
}

// enterTarget is enter for a name that is to be changed: the base is not.
func (b *bucket) enterTarget(ctx context.Context, op, name string) (string, error) {
	name, err := b.enter(ctx, op, name)
	if err == nil && name == "" {
		err = b.failed(op, name, syscall.EBUSY, "")
	}
	return name, err
}

// CheckName implements [ufs.NameChecker].
func (b *bucket) CheckName(op, name string) error {
	if n := len(b.key(name)); n > b.opt.LongestKey {
		return b.failed(op, name, syscall.ENAMETOOLONG, fmt.Sprintf("its key would have %d bytes, and the store takes %d: choose a shorter path", n, b.opt.LongestKey))
	}
	if checker, ok := b.store.(store.KeyChecker); ok {
		return b.explain(context.Background(), op, name, checker.CheckKey(b.key(name)))
	}
	return nil
}

// enterNew is enterTarget for a file that is to be made.
func (b *bucket) enterNew(ctx context.Context, op, name string) (string, error) {
	name, err := b.enterTarget(ctx, op, name)
	if err == nil {
		err = b.CheckName(op, name)
	}
	return name, err
}

// warn logs the first trouble of a kind in this mount as a warning and the rest for debugging.
func (b *bucket) warn(kind string, args ...any) {
	level := slog.LevelDebug
	if _, known := b.warned.LoadOrStore(kind, struct{}{}); !known {
		level = slog.LevelWarn
	}
	b.log.Log(context.Background(), level, kind, args...)
}

// Endpoint is the host[:port][/path] of the store, wherever it was configured.
func (b *bucket) Endpoint() string { return b.opt.Endpoint }

// noteServer records what a response has revealed about the store.
func (b *bucket) noteServer(s store.Server) {
	b.clock.set(s.Date)
	if s.ListsEmptyPrefixes {
		b.leftovers.Store(true)
	}
	if s.RedatesVersions {
		b.redates.Store(true)
	}
}

// do runs one operation on the store until it succeeds, fails for good, or takes too long.
func (b *bucket) do(ctx context.Context, op, name string, f func(context.Context) error) error {
	ctx, cancel := link.WithDefaultTimeout(ctx, b.opt.CallTimeout)
	defer cancel()
	return b.doLong(ctx, op, name, f)
}

// doLong is do for an operation that takes as long as it has bytes. Only silence ends it.
func (b *bucket) doLong(ctx context.Context, op, name string, f func(context.Context) error) error {
	return b.Link().Do(ctx, func(ctx context.Context) error { return b.once(ctx, op, name, f) })
}

// once makes one attempt.
func (b *bucket) once(ctx context.Context, op, name string, f func(context.Context) error) error {
	if ctx.Err() != nil {
		return ufs.Ended(op, b.path(name), context.Cause(ctx))
	}
	return b.explain(ctx, op, name, f(ctx))
}

// explain turns the error of a request or of its body into the caller's.
func (b *bucket) explain(ctx context.Context, op, name string, err error) error {
	var known *fs.PathError
	if err == nil || errors.As(err, &known) {
		return err
	}
	path := b.path(name)
	if ctx.Err() != nil && !errors.Is(err, link.ErrTurn) {
		return ufs.Ended(op, path, context.Cause(ctx))
	}
	var reason *ufs.Reason
	if errors.As(err, &reason) {
		if denied := store.Details(err).Denied; denied.Name != "" {
			reason = new(*reason)
			reason.Text = b.rights().Advice(denied).AppendTo(reason.Text)
		}
		return &fs.PathError{Op: op, Path: path, Err: reason}
	}
	return &fs.PathError{Op: op, Path: path, Err: store.Unanswered(err)}
}

// rights returns what the store's maker calls them.
func (b *bucket) rights() store.RightNames {
	scheme, _, _ := strings.Cut(strings.ToLower(b.opt.URI), "://")
	return store.RightsOf(scheme)
}

// head describes one object, metadata included.
func (b *bucket) head(ctx context.Context, op, name string) (o store.Object, err error) {
	err = b.do(ctx, op, name, func(ctx context.Context) (err error) {
		o, err = b.store.Head(ctx, b.key(name), "")
		return err
	})
	return o, err
}

// enterBoth is enterTarget for a move.
func (b *bucket) enterBoth(ctx context.Context, op, from, to string) (_, _ string, err error) {
	if from, err = b.enterTarget(ctx, op, from); err == nil {
		to, err = b.enterNew(ctx, op, to)
	}
	if err == nil && (strings.HasPrefix(to+"/", from+"/")) {
		err = b.failed(op, to, syscall.EINVAL, "nothing can be moved into itself")
	}
	return from, to, err
}

// headOf is head of one version.
func (b *bucket) headOf(ctx context.Context, op string, file ufs.Object) (o store.Object, err error) {
	if file.Name, err = b.enter(ctx, op, file.Name); err != nil {
		return o, err
	}
	if o, err = b.head(ctx, op, file.Name); err == nil && !b.is(o, file.Version) {
		err = b.failed(op, file.Name, syscall.ESTALE, "the object changed")
	}
	return o, err
}

func (b *bucket) headVersion(ctx context.Context, name string, version listed) (o store.Object, err error) {
	err = b.do(ctx, "stat", name, func(ctx context.Context) (err error) {
		o, err = b.store.Head(ctx, version.key, version.id)
		return err
	})
	return o, err
}

// replaced describes the object that a write will replace; nil if the name has not that version.
func (b *bucket) replaced(ctx context.Context, op, name string, v ufs.Version) (*store.Object, error) {
	if v == "" {
		return nil, nil
	}
	o, err := b.head(ctx, op, name)
	if err == nil && b.is(o, v) {
		return &o, nil
	} else if ufs.Errno(err) == syscall.ENOENT {
		err = nil
	}
	return nil, err
}

func (b *bucket) unsettled(ch change) error {
	return b.explain(context.Background(), ch.op, ch.name, &ufs.Reason{Errno: syscall.EAGAIN, Text: "another program keeps changing the object", Temporary: true})
}

// inParallel calls f for all items, for several at a time, until the first error.
func inParallel[T any](ctx context.Context, l *link.Link, items []T, f func(context.Context, T) error) error {
	group, inner := l.Group(ctx)
	for _, item := range items {
		group.Go(func() error { return f(inner, item) })
	}
	return group.Wait()
}

func (b *bucket) uploadOf(name, id string) store.Upload {
	return store.Upload{Key: b.key(name), ID: id}
}

// forget removes the parts of an upload.
func (b *bucket) forget(ctx context.Context, name, id string) error {
	err := b.do(ctx, "abort", name, func(ctx context.Context) error {
		return b.store.Abort(ctx, b.uploadOf(name, id))
	})
	if ufs.Errno(err) == syscall.ENOENT {
		return nil
	}
	return err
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
