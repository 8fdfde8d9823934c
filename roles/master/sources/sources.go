// Package sources keeps the under file systems of the mounts open for a master, each with its own link.
package sources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// Options are the master's options of the same names.
type Options struct {
	OpenUFS    func(uri string, options map[string]string) (u ufs.UFS, kind string, err error)
	UFSOptions map[string]string
	UFSCalls   int
	UFSTimeout time.Duration
	OutageWait time.Duration
	KeyFile    string
}

// Pool keeps the under file systems of the mounts open, each apart from the others: a sick one holds up only its own calls.
type Pool struct {
	open   func(uri string, options map[string]string) (u ufs.UFS, kind string, err error)
	keys   *Keyring
	calls  int           // at once, to one under file system; 0: as many as its link admits
	limit  time.Duration // of a call about one object
	wait   time.Duration // see [Options.OutageWait]
	Meters *link.Meters

	mu struct {
		sync.Mutex
		options map[string]string // for all
		byMount map[int64]*Source
	}
}

// Source is one mount's under file system.
type Source struct {
	mount    metastore.Mount // with its secrets in clear
	stored   metastore.Mount // as the namespace has it; guarded by the lock of sources
	Locked   error           // not nil: a secret does not open
	patience link.Patience
	slots    chan struct{} // for calls about one object; nil: no limit
	listings listingSlots
	Connect  func() error // opens it, once
	Kind     string       // web, local; once connected
	Shared   ufs.Shared
	link     atomic.Pointer[link.Link] // once connected
	builtIn  bool                      // the under file system uses the link by itself; set before link
	probed   atomic.Int64              // when an optional lookup was last made during an outage, in Unix nanoseconds
	next     atomic.Pointer[Source]    // took its place with other options; nil while it is in use, or if its mount has gone

	outageLog link.OutageLog
}

func NewPool(o Options) *Pool {
	s := &Pool{open: o.OpenUFS, keys: NewKeyring(o.KeyFile), calls: o.UFSCalls, limit: o.UFSTimeout, wait: o.OutageWait, Meters: link.NewMeters()}
	s.mu.options, s.mu.byMount = o.UFSOptions, make(map[int64]*Source)
	return s
}

// Get opens the under file system of mount m, or finds it open.
func (s *Pool) Get(m metastore.Mount) (*Source, error) {
	src := s.Entry(m)
	if err := src.Connect(); err != nil {
		s.Drop(m.ID) // so that the next call tries again
		return nil, src.Failure(err)
	}
	return src, nil
}

// Entry is the source of m, perhaps not open yet. It does no I/O.
func (s *Pool) Entry(m metastore.Mount) *Source {
	s.mu.Lock()
	defer s.mu.Unlock()
	src := s.mu.byMount[m.ID]
	if src != nil && src.Locked == nil && sameSource(src.stored, m) {
		return src
	}
	next := s.Unpooled(m)
	if src != nil && sameSource(src.mount, next.mount) { // sealed anew, or still locked
		src.stored = m
		return src
	}
	if src != nil {
		src.Close()
	}
	s.mu.byMount[m.ID] = next
	return next
}

func sameSource(a, b metastore.Mount) bool { return a.UFS == b.UFS && maps.Equal(a.Options, b.Options) }

// ForWorkers returns what a worker opens the under file system of m with. Those of a locked mount make it refuse.
func (s *Pool) ForWorkers(m metastore.Mount) (uri string, options map[string]string, locked bool) {
	m, err := s.keys.Open(m)
	if err != nil {
		return secrets.MaskURI(m.UFS), map[string]string{link.NoAccess: "true", link.NoAccessReason: err.Error()}, true
	}
	return m.UFS, s.withDefaults(m.Options), false
}

// Unpooled makes a source for m without keeping or opening it.
func (s *Pool) Unpooled(stored metastore.Mount) *Source {
	m, locked := s.keys.Open(stored)
	src := &Source{mount: m, stored: stored, Locked: locked, patience: link.Patience{Silence: s.limit}}
	if m.ID != 0 { // one that is only tried may have a wrong address, and fails quickly
		src.patience.Deadline = s.wait
	}
	if s.calls > 0 {
		src.slots, src.listings = make(chan struct{}, s.calls), newListingSlots(s.calls)
	}
	src.Connect = sync.OnceValue(func() error {
		if err := cmp.Or(locked, link.Allowed(secrets.MaskURI(m.UFS), m.Options)); err != nil {
			return err
		}
		u, kind, err := s.open(m.UFS, s.withDefaults(m.Options))
		if err != nil {
			return err
		}
		if src.Kind = kind; m.ID != 0 { // else it is only tried
			s.Meters.Attach(m.ID, u)
		}
		l, builtIn := link.Of(u, link.Options{Silence: s.limit})
		src.builtIn = builtIn
		src.link.Store(l)
		src.Shared.Open(u)
		return nil
	})
	return src
}

// withDefaults are the options of all under file systems, and those of one mount before them.
func (s *Pool) withDefaults(options map[string]string) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Merged(s.mu.options, options)
}

func Merged(common, own map[string]string) map[string]string {
	all := make(map[string]string, len(common)+len(own))
	maps.Copy(all, common)
	maps.Copy(all, own)
	return all
}

// Drop closes the under file system of a mount that is no more.
func (s *Pool) Drop(mount int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if src := s.mu.byMount[mount]; src != nil {
		delete(s.mu.byMount, mount)
		src.Close()
	}
}

func (s *Pool) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, src := range s.mu.byMount {
		src.Close()
	}
}

// KindOf names the kind of m's under file system.
func (s *Pool) KindOf(m metastore.Mount) string {
	if m.ID == 0 {
		return ""
	}
	src, err := s.Get(m)
	if err != nil {
		return "unknown"
	}
	return src.Kind
}

// Close closes the under file system when nobody uses it any more.
func (src *Source) Close() { src.Shared.Retire() }

// Use runs work of the write-back log, which may take hours and has its own bounds and pauses. It keeps no other call waiting.
func (src *Source) Use(work func(ufs.UFS) error) error {
	src, err := src.present()
	if err != nil {
		return err
	}
	defer src.Shared.Release()
	return work(src.Shared.UFS())
}

// present begins a call, unless the mount has just gone. It returns the source to call: this one, or the one that took its place.
func (src *Source) present() (*Source, error) {
	for !src.Shared.Acquire() {
		next := src.next.Load()
		if next == nil {
			return nil, src.Failure(fmt.Errorf("the mount of %s at %s has just been changed", secrets.MaskURI(src.mount.UFS), src.mount.Path))
		}
		if src = next; src.Connect() != nil {
			return nil, src.Failure(src.Connect())
		}
	}
	return src, nil
}

// Failure is the error of a source that cannot be asked, in the words of cause. It is EIO, or EACCES if the keys are refused.
func (src *Source) Failure(cause error) error {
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

// OutOfReach says whether an error is a [Source.Failure].
func OutOfReach(err error) bool {
	at, is := errors.AsType[*fs.PathError](err)
	return is && at.Op == "ufs" && (at.Err == syscall.EIO || at.Err == syscall.EACCES)
}

// Flat says whether the under file system lists a tree as fast as a directory.
func (src *Source) Flat() bool { return has[ufs.Flat](src) }

// Paged reports whether the source is a [ufs.Pager].
func (src *Source) Paged() bool { return has[ufs.Pager](src) }

func has[Ability any](src *Source) bool {
	if !src.Shared.Acquire() {
		return false
	}
	defer src.Shared.Release()
	_, able := src.Shared.UFS().(Ability)
	return able
}

// LocalFolder is the folder of this host that uri names, if it does.
func LocalFolder(uri string) (dir string, ok bool) {
	for _, scheme := range []string{"file://", "local://"} {
		uri = strings.TrimPrefix(uri, scheme)
	}
	return uri, strings.HasPrefix(uri, "/")
}

// Probe asks a source for its top directory, as a new mount would. It opens the source anew, so no cache answers and no counter moves.
// A source that is closed on purpose, or whose secrets do not open, is left alone: doctor names the latter elsewhere.
func (s *Pool) Probe(ctx context.Context, mount metastore.Mount) error {
	mount.ID = 0
	src := s.Unpooled(mount)
	defer src.Close()
	if src.Locked != nil || link.Allowed(secrets.MaskURI(src.mount.UFS), src.mount.Options) != nil {
		return nil
	}
	if err := src.Connect(); err != nil {
		return err
	}
	return src.Use(func(u ufs.UFS) error { return link.Ping(ctx, u) })
}

// Pinned returns the options of a mount to be, with those that hold its source to one state. See [ufs.Pinner].
func (src *Source) Pinned(ctx context.Context) (options map[string]string, err error) {
	pinner, able := src.Shared.UFS().(ufs.Pinner)
	if !able {
		return src.mount.Options, nil
	}
	err = src.Call(ctx, func(ctx context.Context, _ ufs.UFS) error {
		pins, err := pinner.Pin(ctx)
		options = Merged(src.mount.Options, pins)
		return err
	})
	return options, err
}

// Keys open the secrets of mounts.
func (s *Pool) Keys() *Keyring { return s.keys }

// SetOptions changes the options of all under file systems, if those that are in use accept them. Calls that run finish with the
// old ones. It says whether the options are different.
func (s *Pool) SetOptions(options map[string]string) (changed bool, err error) {
	s.mu.Lock()
	same, inUse := maps.Equal(s.mu.options, options), slices.Collect(maps.Values(s.mu.byMount))
	s.mu.Unlock()
	if same {
		return false, nil
	}
	for _, src := range inUse {
		if err := s.try(src, options); err != nil {
			return false, fmt.Errorf("the under file system of %s does not accept the new options: %w", src.mount.Path, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.options = options
	for id, old := range s.mu.byMount {
		src := s.Unpooled(old.stored)
		s.mu.byMount[id] = src
		old.next.Store(src)
		old.Close()
	}
	return true, nil
}

// try opens the under file system with other options, and closes it. A local folder has none, and could keep the caller waiting.
func (s *Pool) try(src *Source, options map[string]string) error {
	if _, local := LocalFolder(src.mount.UFS); local || src.Locked != nil {
		return nil
	}
	u, _, err := s.open(src.mount.UFS, Merged(options, src.mount.Options))
	if c, ok := u.(io.Closer); ok && err == nil {
		c.Close()
	}
	return err
}
