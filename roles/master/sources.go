package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sealing"
	"goosefs/secrets"
	"goosefs/ufs"
	"goosefs/ufs/limit"
	"goosefs/ufs/pool"
)

const (
	tripAfter = 5               // failures in a row
	tripFor   = 5 * time.Second // how long a failing under file system is left alone
)

// OpenUFS opens the under file system at uri and names its kind. What it returns may be an io.Closer.
type OpenUFS func(uri string, options map[string]string) (u ufs.UFS, kind string, err error)

// sources keeps the under file systems of the mounts open, each apart from the others: a sick one has its own bounded
// pool of calls, and is left alone for a while when it keeps failing.
type sources struct {
	open   OpenUFS
	keys   *sealing.Keyring
	calls  int           // at once, to one under file system
	limit  time.Duration // of a call about one object
	wait   time.Duration // see [Options.OutageWait]
	meters *limit.Meters

	mu struct {
		sync.Mutex
		options map[string]string // for all
		byMount map[int64]*source
	}
}

// source is one mount's under file system.
type source struct {
	mount   metastore.Mount // with its secrets in clear
	stored  metastore.Mount // as the namespace has it; guarded by the lock of sources
	locked  error           // not nil: a secret does not open
	limit   time.Duration
	slots   chan struct{}
	connect func() error // opens it, once
	kind    string       // web, local; once connected
	shared  pool.Source
	breaker limit.Breaker
	outage  outageClock
	next    atomic.Pointer[source] // took its place with other options; nil while it is in use, or if its mount has gone
}

func newSources(o Options) *sources {
	s := &sources{open: o.OpenUFS, keys: sealing.NewKeyring(o.KeyFile), calls: o.UFSCalls, limit: o.UFSTimeout, wait: o.OutageWait, meters: limit.NewMeters()}
	s.mu.options, s.mu.byMount = o.UFSOptions, make(map[int64]*source)
	return s
}

// get opens the under file system of mount m, or finds it open.
func (s *sources) get(m metastore.Mount) (*source, error) {
	src := s.entry(m)
	if err := src.connect(); err != nil {
		s.drop(m.ID) // so that the next call tries again
		return nil, src.failure(err)
	}
	return src, nil
}

// entry is the source of m, perhaps not open yet. It does no I/O.
func (s *sources) entry(m metastore.Mount) *source {
	s.mu.Lock()
	defer s.mu.Unlock()
	src := s.mu.byMount[m.ID]
	if src != nil && src.locked == nil && sameSource(src.stored, m) {
		return src
	}
	next := s.new(m)
	if src != nil && sameSource(src.mount, next.mount) { // sealed anew, or still locked
		src.stored = m
		return src
	}
	if src != nil {
		src.close()
	}
	s.mu.byMount[m.ID] = next
	return next
}

func sameSource(a, b metastore.Mount) bool { return a.UFS == b.UFS && maps.Equal(a.Options, b.Options) }

// forWorkers returns what a worker opens the under file system of m with. Those of a locked mount make it refuse.
func (s *sources) forWorkers(m metastore.Mount) (uri string, options map[string]string, locked bool) {
	m, err := s.keys.Open(m)
	if err != nil {
		return secrets.MaskURI(m.UFS), map[string]string{limit.NoAccess: "true", limit.NoAccessReason: err.Error()}, true
	}
	return m.UFS, s.withDefaults(m.Options), false
}

// new makes a source for m without keeping or opening it.
func (s *sources) new(stored metastore.Mount) *source {
	m, locked := s.keys.Open(stored)
	src := &source{mount: m, stored: stored, locked: locked, limit: s.limit, slots: make(chan struct{}, s.calls), breaker: limit.Breaker{Failures: tripAfter, Pause: tripFor}}
	src.outage.limit = s.wait
	src.connect = sync.OnceValue(func() error {
		if err := cmp.Or(locked, limit.Allowed(secrets.MaskURI(m.UFS), m.Options)); err != nil {
			return err
		}
		u, kind, err := s.open(m.UFS, s.withDefaults(m.Options))
		if err != nil {
			return err
		}
		if src.kind = kind; m.ID != 0 { // else it is only tried
			s.meters.Attach(m.ID, u)
		}
		src.shared.Open(u)
		return nil
	})
	return src
}

// withDefaults are the options of all under file systems, and those of one mount before them.
func (s *sources) withDefaults(options map[string]string) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return merged(s.mu.options, options)
}

func merged(common, own map[string]string) map[string]string {
	all := make(map[string]string, len(common)+len(own))
	maps.Copy(all, common)
	maps.Copy(all, own)
	return all
}

// drop closes the under file system of a mount that is no more.
func (s *sources) drop(mount int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if src := s.mu.byMount[mount]; src != nil {
		delete(s.mu.byMount, mount)
		src.close()
	}
}

func (s *sources) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, src := range s.mu.byMount {
		src.close()
	}
}

// kindOf names the kind of m's under file system.
func (s *sources) kindOf(m metastore.Mount) string {
	if m.ID == 0 {
		return ""
	}
	src, err := s.get(m)
	if err != nil {
		return "unknown"
	}
	return src.kind
}

// close closes the under file system when nobody uses it any more.
func (src *source) close() { src.shared.Retire() }

// call runs one call on the under file system, about one object.
func (src *source) call(ctx context.Context, call func(context.Context, ufs.UFS) error) error {
	return src.callFor(ctx, src.limit, call)
}

// callFor runs one call of at most limit on the under file system. When that fails for reasons of the under file
// system itself, the error is EIO: it must not look like a busy or slow master.
func (src *source) callFor(ctx context.Context, limit time.Duration, call func(context.Context, ufs.UFS) error) error {
	src, err := src.acquire()
	if err != nil {
		return err
	}
	defer src.shared.Release()
	said := context.Canceled // nothing, if the caller left, or the namespace refused
	defer func() { src.breaker.Note(said) }()
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case src.slots <- struct{}{}:
	case <-limited.Done():
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return src.failure(fmt.Errorf("%d calls to %s are running and none finished within %s", cap(src.slots), secrets.MaskURI(src.mount.UFS), limit))
	}
	defer func() { <-src.slots }()
	began := time.Now()
	err = call(limited, src.shared.UFS())
	if refused := (*metastore.Error)(nil); ctx.Err() != nil || errors.As(err, &refused) {
		return err // the caller left, or the namespace refused: that says nothing about the source
	}
	said = err
	src.outage.note(began, ufs.Retryable(err) && !refusesKeys(err))
	if ufs.Retryable(err) {
		return src.outage.mark(src.failure(err))
	}
	return err
}

// use runs work of the write-back log, which may take hours and has its own bounds and pauses. It keeps no other call waiting.
func (src *source) use(work func(ufs.UFS) error) error {
	src, err := src.present()
	if err != nil {
		return err
	}
	defer src.shared.Release()
	return work(src.shared.UFS())
}

// acquire begins a call, unless the source is left alone or its mount has just gone. It returns the source to call: this one, or
// the one that took its place.
func (src *source) acquire() (*source, error) {
	src, err := src.present()
	if err != nil {
		return nil, err
	}
	if cause := src.breaker.Allow(); cause != nil {
		src.shared.Release()
		return nil, src.outage.mark(src.failure(fmt.Errorf("the under file system of %s keeps failing; no calls for %s: %s: %w",
			src.mount.Path, tripFor, secrets.MaskURI(src.mount.UFS), limit.WithoutPath(cause))))
	}
	return src, nil
}

// present is acquire without the breaker.
func (src *source) present() (*source, error) {
	for !src.shared.Acquire() {
		next := src.next.Load()
		if next == nil {
			return nil, src.failure(fmt.Errorf("the mount of %s at %s has just been changed", secrets.MaskURI(src.mount.UFS), src.mount.Path))
		}
		if src = next; src.connect() != nil {
			return nil, src.failure(src.connect())
		}
	}
	return src, nil
}

// failure is the error of a source that cannot be asked, in the words of cause. It is EIO, or EACCES if the keys are refused.
func (src *source) failure(cause error) error {
	at := &fs.PathError{Op: "ufs", Path: secrets.MaskURI(src.mount.UFS), Err: syscall.EIO}
	if refusesKeys(cause) {
		at.Err = syscall.EACCES
	}
	return &metastore.Error{Text: cause.Error(), Err: at}
}

// refusesKeys reports whether a source denies access whatever it is asked for.
func refusesKeys(err error) bool {
	reason, ok := errors.AsType[*ufs.Reason](err)
	return ok && reason.Source && reason.Errno == syscall.EACCES
}

// outOfReach says whether an error is a [source.failure].
func outOfReach(err error) bool {
	at, is := errors.AsType[*fs.PathError](err)
	return is && at.Op == "ufs" && (at.Err == syscall.EIO || at.Err == syscall.EACCES)
}

// isFlat says whether the under file system lists a tree as fast as a directory.
func (src *source) isFlat() bool {
	if !src.shared.Acquire() {
		return false
	}
	defer src.shared.Release()
	_, flat := src.shared.UFS().(ufs.Flat)
	return flat
}
