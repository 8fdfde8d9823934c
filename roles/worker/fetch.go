package worker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"syscall"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/roles/worker/fill"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"
)

const chunk = blockcache.ChunkSize

// fetcher tells the scheduler where missing bytes come from, and fetches them for its flights: from a source (fetch.go), from other workers
// (near.go), or from the parts of a patched version (pending_file.go).
type fetcher struct {
	*fill.Scheduler
	cache     *blockcache.Cache
	sources   *sources
	counts    *counts
	shares    *cacheShares // nil: there are none
	assembler *client.FS   // reads the parts of patched versions
	log       *slog.Logger

	self       int64  // this worker's id
	node       string // the host that it is on
	neighbours neighbours
}

// file is a file as one call reads it. The caller releases Cached.
type file struct {
	fill.File
	src *source // nil until something is missing
}

func newFetcher(ctx context.Context, counts *counts, sources *sources, o Options) *fetcher {
	limits := fill.Options{
		Range: o.FillRange, Requests: min(o.FillConcurrency, descriptorShare(4)), Memory: o.budget().Fetches, Patience: o.UFSWait,
	}
	return &fetcher{Scheduler: fill.New(ctx, counts.cache, limits), cache: counts.cache, counts: counts, sources: sources, log: o.Log}
}

// descriptorShare returns a part of the descriptors that the process may have open.
func descriptorShare(part uint64) int {
	limit := syscall.Rlimit{Cur: 1024}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // or the traditional one
	return int(max(2, min(limit.Cur, 1<<20)/part))
}

// open opens the file that a block belongs to. The masters are asked only if nothing of it is cached.
func (f *fetcher) open(ctx context.Context, block int64, store bool) (x *file, err error) {
	if block <= 0 {
		return nil, invalid(block)
	}
	x = &file{File: fill.File{Store: store, Opened: f.Clock()}}
	x.Origin = func(ctx context.Context, off int64) (fill.Origin, error) { return f.origin(ctx, x, off) }
	var known bool
	if x.Info, known = f.cache.Info(wire.FileID(block)); !known || !f.cache.Has(x.Info.ID) { // it may be known only because another call has it open
		if x.src, err = f.sources.of(ctx, wire.FileID(block)); err != nil {
			return nil, err
		}
		x.Info = x.src.info()
	}
	x.Cached, err = f.cache.Acquire(x.Info)
	return x, err
}

// openCached opens what the cache has under an id, or returns nil. What is neither there nor on its way fails with errNotHeld.
func (f *fetcher) openCached(id int64) *file {
	nowhere := func(context.Context, int64) (fill.Origin, error) { return fill.Origin{}, errNotHeld }
	opened := f.Clock()
	if info, known := f.cache.Info(id); known {
		if cached, err := f.cache.Acquire(info); err == nil {
			return &file{File: fill.File{Info: info, Cached: cached, Opened: opened, Near: true, Origin: nowhere}}
		}
	}
	return nil
}

// origin says how the bytes at an offset are fetched.
func (f *fetcher) origin(ctx context.Context, x *file, off int64) (fill.Origin, error) {
	src, err := f.sourceOf(ctx, x)
	if err != nil {
		return fill.Origin{}, err
	}
	owner := f.ownerOf(src, x, off)
	o := fill.Origin{Route: &src.toSource, Fetch: func(ctx context.Context, fl *fill.Flight) error {
		f.shares.assign(src.GetFileId(), src.GetPath())
		if owner != nil {
			return f.fetchNear(ctx, src, owner, fl)
		}
		return f.sources.health.noteRead(src, f.fetch(ctx, src, fl))
	}}
	switch sequential, _ := src.UFS().(ufs.Sequential); {
	case owner != nil:
		o.Route = &src.toPeers
	case src.patched(), frozen.Is(src.uri):
		o.Route = &src.toParts
	case sequential != nil:
		o.Rangeless = sequential.Sequential()
	}
	return o, nil
}

// ensure returns when a range is cached.
func (f *fetcher) ensure(ctx context.Context, x *file, off, n int64, p fill.Priority) error {
	return x.explain(f.Ensure(ctx, &x.File, off, n, p))
}

// explain adds the file's path and an errno to an error of the scheduler.
func (x *file) explain(err error) error {
	switch {
	case x.src == nil:
	case err == fill.ErrNotStored:
		return readErrorf(x.src.GetPath(), syscall.ENOSPC, "cannot cache %s: the worker's cache has no room for its bytes, or the file was freed meanwhile", x.src.GetPath())
	case errors.Is(err, fill.ErrCrowded):
		return readErrorf(x.src.GetPath(), syscall.EIO, "cannot read from the under file system: %s: %v", x.src.GetPath(), err)
	}
	return err
}

// fetch fetches the bytes of a flight. If the source lacks or denies them, the masters are asked once for another name or other credentials.
func (f *fetcher) fetch(ctx context.Context, src *source, fl *fill.Flight) error {
	ctx = link.WithPatience(ctx, f.sources.patience)
	err := f.fetchFrom(ctx, src, fl)
	if errno := errnoOf(err); ctx.Err() == nil && (errno == syscall.ENOENT || errno == syscall.ESTALE || errno == syscall.EACCES || err == errRetired) {
		fresh, different, askErr := f.sources.refresh(ctx, src)
		if askErr != nil {
			return askErr
		}
		if different {
			src, err = fresh, f.fetchFrom(ctx, fresh, fl)
		} else if err == errRetired {
			return sourceGone(src.GetPath(), err)
		}
	}
	switch errno := errnoOf(err); {
	case err == nil, err == fill.ErrAbandoned:
		return err
	case ctx.Err() != nil:
		return errStopping
	case errno == syscall.ENOENT || errno == syscall.ESTALE:
		return sourceGone(src.GetPath(), err)
	}
	return sourceFailed(err)
}

// prover is implemented by readers of [ufs.UFS.Open] that can tell whether each byte is verified when it arrives, and not
// only at the end of the range.
type prover interface{ Proven() bool }

// proves reports whether bytes of r may be used before its end.
func proves(r io.Reader) bool {
	switch r := r.(type) {
	case prover:
		return r.Proven()
	case *ufs.Exact:
		return r.End == nil
	}
	return false
}

// fetchFrom fetches the missing bytes from where src says they are.
func (f *fetcher) fetchFrom(ctx context.Context, src *source, fl *fill.Flight) error {
	off, n := fl.Rest()
	if content := src.GetContent(); int64(len(content)) >= off+n {
		return fl.Append(ctx, content[off:off+n])
	}
	if src.patched() {
		return f.assemble(ctx, src, fl)
	}
	if !src.GetPersisted() {
		return readErrorf(src.GetPath(), syscall.EIO, "%s is not in the under file system, and no worker has these bytes", src.GetPath())
	}
	if !src.Acquire() {
		return errRetired
	}
	defer src.Release()
	src.lastFetched.Store(src)
	f.counts.fetches.Add(1)
	defer f.counts.fetches.Add(-1)
	return src.link.Do(ctx, func(ctx context.Context) error { return f.readRest(ctx, src, fl) })
}

// readRest reads the missing bytes with one Open. Those that were verified before an error are kept.
func (f *fetcher) readRest(ctx context.Context, src *source, fl *fill.Flight) error {
	off, n := fl.Rest()
	r, early, err := src.openRange(ctx, off, n)
	if err != nil {
		return err
	}
	defer r.Close()
	for left := n; left > 0; {
		buf, err := fl.Buffer(ctx)
		if err != nil {
			return err
		}
		got, err := r.Read(buf)
		if early && got > 0 && left == n {
			link.Progressed(ctx)
		}
		if f.counts.fromUFS.Add(int64(got)); fl.Priority() == fill.Load {
			f.counts.loaded.Add(int64(got))
		}
		switch left -= int64(got); {
		case err == io.EOF && left > 0:
			err = io.ErrUnexpectedEOF
		case err == io.EOF:
			err = nil
		case err == nil && left == 0:
			err = end(r)
		}
		if fl.Advance(got, left > 0 && early || left == 0 && err == nil); err != nil {
			return err
		}
	}
	return nil
}

// end checks that r ends after its last byte: only then are the bytes verified.
func end(r io.Reader) error {
	var none [1]byte
	n, err := r.Read(none[:])
	if n > 0 || err == nil {
		return io.ErrUnexpectedEOF
	}
	if err == io.EOF {
		return nil
	}
	return err
}
