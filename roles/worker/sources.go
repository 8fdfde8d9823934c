package worker

import (
	"context"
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

	"goosefs/blockcache"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/worker/fill"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"

	"golang.org/x/sync/singleflight"
)

const (
	sourcesKept = 20_000           // how many files' sources are remembered
	mountKept   = 10 * time.Minute // how long an under file system that nobody reads stays open
)

// sources knows where files come from: from the masters, who are asked once for each file id, for what an id stands
// for never changes (but its name in the under file system may: see [sources.refresh]).
type sources struct {
	ctx     context.Context // of the worker: what one call asked for, others may wait for too
	masters masters
	open    OpenUFS
	flights singleflight.Group
	meters  *link.Meters
	health  sourceHealth

	patience link.Patience // of reads and uploads

	mu struct {
		sync.Mutex
		files map[int64]*source
		ufs   map[int64]*mounted // by mount id
		epoch int                // grows when the worker changes over to another cluster
	}
}

// source is where the bytes of one file id come from.
type source struct {
	*clusterpb.FileSource
	*mounted
	asked time.Time // when the masters told it; zero: they told less
}

func newSources(ctx context.Context, masters masters, open OpenUFS, deadline time.Duration) *sources {
	s := &sources{ctx: ctx, masters: masters, open: open, meters: link.NewMeters(), patience: link.Patience{Deadline: deadline}}
	s.mu.files = make(map[int64]*source)
	s.mu.ufs = make(map[int64]*mounted)
	return s
}

func (s *sources) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.mu.ufs {
		m.Retire()
	}
}

func (s *source) info() blockcache.FileInfo {
	return blockcache.FileInfo{ID: s.GetFileId(), Length: s.GetLength(), BlockSize: s.GetBlockSize()}
}

// fromUFS reports whether the file is read from one object of its under file system.
func (s *source) fromUFS() bool { return s.GetPersisted() && !s.patched() && len(s.GetContent()) == 0 }

// peek tells where a file comes from, if nobody need be asked.
func (s *sources) peek(id int64) *source {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.files[id]
}

// of tells where a file comes from.
func (s *sources) of(ctx context.Context, id int64) (*source, error) {
	if src := s.peek(id); src != nil {
		return src, nil
	}
	return s.ask(ctx, id)
}

// ofFile tells where what is missing of x comes from. If the cache holds something of another shape under x's id, that
// is dropped.
func (s *sources) ofFile(ctx context.Context, x *file) (*source, error) {
	if x.src == nil {
		src, err := s.of(ctx, x.Info.ID)
		if err != nil {
			return nil, err
		}
		if src.info() != x.Info {
			return nil, sourceGone(src.GetPath(), fmt.Errorf("%d bytes in blocks of %d, not %d in blocks of %d",
				src.GetLength(), src.GetBlockSize(), x.Info.Length, x.Info.BlockSize))
		}
		x.src = src
	}
	return x.src, nil
}

// refresh asks again where a file comes from: it may have been renamed, which may give its version another name, too. It says
// whether anything is different.
func (s *sources) refresh(ctx context.Context, old *source) (src *source, different bool, err error) {
	src, err = s.ask(ctx, old.GetFileId())
	if err != nil {
		return nil, false, err
	}
	return src, src.GetName() != old.GetName() || src.GetVersion() != old.GetVersion() || src.mounted != old.mounted, nil
}

func (s *sources) ask(ctx context.Context, id int64) (*source, error) {
	epoch := s.epoch()
	flight := s.flights.DoChan(fmt.Sprint(epoch, id), func() (any, error) {
		reply, err := s.masters.Source(s.ctx, id)
		switch {
		case err != nil && s.ctx.Err() != nil:
			return nil, errStopping
		case err != nil:
			return nil, unknown(id, err)
		}
		return s.learn(reply, time.Now(), epoch)
	})
	select {
	case r := <-flight:
		src, _ := r.Val.(*source)
		return src, r.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// learn opens the source of a file, and remembers it unless it is yet to be persisted.
func (s *sources) learn(reply *clusterpb.FileSource, asked time.Time, epoch int) (*source, error) {
	m, err := s.mount(reply)
	if err != nil {
		scope := scopeSource
		if link.Allowed("", reply.GetOptions()) != nil { // it is closed on purpose
			scope = scopeNone
		}
		return nil, s.health.noteFailure(reply.GetMountId(), scope, sourceFailed(err), err)
	}
	src := &source{reply, m, asked}
	if reply.GetPersisted() {
		s.keep(src, epoch)
	}
	return src, nil
}

// unknown is what a reader is told when the masters do not say where a file comes from. That they do not know its id
// any more means that the version is gone; that they do not answer is trouble which another worker may not have.
func unknown(id int64, err error) error {
	name := fmt.Sprint(id)
	switch errnoOf(err) {
	case syscall.ENOENT, syscall.ESTALE:
		return readErrorf("file "+name, syscall.ESTALE, "file changed in UFS since open: file %s: %v", name, err)
	case syscall.EINVAL, syscall.EISDIR:
		return err
	}
	return readErrorf(name, syscall.ETIMEDOUT, "cannot ask where file %s comes from: %v", name, err)
}

// mount finds the file's under file system open, or opens it.
func (s *sources) mount(reply *clusterpb.FileSource) (*mounted, error) {
	if m := s.mounted(reply); m != nil {
		return m, nil
	}
	m := newMounted(reply)
	if reply.GetMountId() == 0 {
		m.Retire() // the file is outside of every mount: no call may read or write it in an under file system
		return m, nil
	}
	if err := link.Allowed(secrets.MaskURI(reply.GetUfs()), reply.GetOptions()); err != nil {
		return nil, err
	}
	u, _, err := s.open(reply.GetUfs(), reply.GetOptions())
	if err != nil {
		return nil, err
	}
	s.meters.Attach(reply.GetMountId(), u)
	m.connect(u, s.patience.Deadline)
	if other := s.mounted(reply); other != nil { // somebody was quicker
		m.Retire()
		return other, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	long := time.Now().Add(-mountKept)
	for id, old := range s.mu.ufs {
		if id == reply.GetMountId() || old.IdleSince(long) {
			old.Retire()
			delete(s.mu.ufs, id)
		}
	}
	if s.ctx.Err() != nil {
		m.Retire()
	}
	s.mu.ufs[reply.GetMountId()] = m
	return m, nil
}

// mounted is the file's under file system if it is open, with the options that the mount has now.
func (s *sources) mounted(reply *clusterpb.FileSource) *mounted {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.mu.ufs[reply.GetMountId()]
	if m == nil || m.uri != reply.GetUfs() || !maps.Equal(m.options, reply.GetOptions()) {
		return nil
	}
	return m
}

func (s *sources) keep(src *source, epoch int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.epoch != epoch {
		return
	}
	if len(s.mu.files) >= sourcesKept {
		for id := range s.mu.files { // any will do: asking again is cheap
			delete(s.mu.files, id)
			if len(s.mu.files) < sourcesKept*9/10 {
				break
			}
		}
	}
	s.mu.files[src.GetFileId()] = src
}

// forget drops what is remembered of files.
func (s *sources) forget(files []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range files {
		delete(s.mu.files, id)
	}
}

// forgetAll drops all that is remembered, because ids have another meaning now.
func (s *sources) forgetAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.epoch++
	clear(s.mu.files)
	s.meters.Forget()
	s.health.forgetAll()
	for id, m := range s.mu.ufs {
		m.Retire()
		delete(s.mu.ufs, id)
	}
}

// epoch is which cluster's ids are meant, by number.
func (s *sources) epoch() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.epoch
}

// mounted is an open under file system, for as long as its mount stays as it is.
type mounted struct {
	ufs.Shared
	uri     string
	options map[string]string

	link    *link.Link // nil outside of every mount
	builtIn bool       // the under file system uses the link by itself

	toSource, toPeers, toParts fill.Route

	lastFetched atomic.Pointer[source] // a file to probe
	probes      singleflight.Group

	// Only [Worker.watchOutages] uses these.
	outageLog link.OutageLog
	probed    time.Time
}

func newMounted(reply *clusterpb.FileSource) *mounted {
	m := &mounted{uri: reply.GetUfs(), options: reply.GetOptions()}
	m.toPeers.Kind, m.toParts.Kind = fill.Peer, fill.Parts
	return m
}

// connect gives the mount its under file system. One without a link of its own has no other connection to try, so its requests may be
// silent until the deadline.
func (m *mounted) connect(u ufs.UFS, deadline time.Duration) {
	m.link, m.builtIn = link.Of(u, link.Options{Silence: deadline})
	m.toSource.Link = m.link
	m.Open(u)
}

// openRange opens a range of the file over its mount's link. proven reports whether bytes may be used before the range ends.
func (s *source) openRange(ctx context.Context, off, n int64) (r io.ReadCloser, proven bool, err error) {
	open := func(ctx context.Context) (io.ReadCloser, error) {
		r, err := s.UFS().Open(ctx, s.GetName(), ufs.Version(s.GetVersion()), off, n)
		proven = err == nil && proves(r)
		return r, err
	}
	if s.builtIn || frozen.Is(s.uri) { // an image is read from the sources of its files
		r, err = open(ctx)
	} else {
		r, err = s.link.Open(ctx, n, open)
	}
	if reason, bare := err.(*ufs.Reason); bare {
		err = &fs.PathError{Op: "open", Path: strings.TrimSuffix(secrets.MaskURI(s.uri), "/") + "/" + s.GetName(), Err: reason}
	}
	return r, proven, err
}

// forgetMounts has the masters asked anew where files of these mounts come from, and by which options.
func (s *sources) forgetMounts(ids []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.mu.files, func(_ int64, src *source) bool { return slices.Contains(ids, src.GetMountId()) })
	for _, id := range ids {
		s.health.forget(id)
		if m := s.mu.ufs[id]; m != nil {
			m.Retire()
			delete(s.mu.ufs, id)
		}
	}
}

// epochs are the latest that masters have named, by cluster. Each recovery of a cluster begins a new epoch. The worker takes no orders
// from a master of an earlier one.
type epochs struct {
	mu struct {
		sync.Mutex
		latest map[string]uint64
	}
}

func (e *epochs) note(cluster string, epoch uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.latest == nil {
		e.mu.latest = make(map[string]uint64)
	}
	e.mu.latest[cluster] = max(e.mu.latest[cluster], epoch)
}

func (e *epochs) latest(cluster string) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.latest[cluster]
}
