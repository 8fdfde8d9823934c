package worker

import (
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/ufs"
	"goosefs/ufs/limit"
)

const (
	flightTries = 3 // in a row that bring nothing
	retryPause  = 50 * time.Millisecond

	// How often, and how long in all, a flight waits for a source that limits requests. The hub counts in windows of 5 minutes.
	throttleWaits = 4
	throttleLimit = 11 * time.Minute

	keepBatch = 1 << 20 // bytes of a long flight that are written at once
	keepTries = 5       // how often the cache is offered what somebody wants to be cached
	keepPause = 50 * time.Millisecond
)

// run fetches the flight's range, from the under file system or the worker that owns it, and passes the bytes to the cache. The
// flight stays listed until they are cached, so that no range is fetched twice.
func (f *fills) run(src *source, fl *flight) {
	defer f.release(fl)
	defer close(fl.ended)
	done, err := f.reserve(src, fl)
	if err != nil {
		f.failFlight(fl, err)
		return
	}
	fl.setBuffer(f.buffer(fl.size()))
	kept := f.keepBeside(src, fl)
	if fl.owner != nil {
		err = f.fetchNear(src, fl)
	} else {
		err = f.fetch(src, fl)
	}
	done()
	if err != nil {
		f.failFlight(fl, err)
	}
	if kept() || err != nil || !f.retain(fl) {
		f.drop(fl)
	}
}

// failFlight ends a flight with an error. Later readers start a new one.
func (f *fills) failFlight(fl *flight, err error) {
	f.drop(fl)
	fl.fail(err)
}

// fetch fetches the bytes and retries after temporary errors. Bytes that were verified before an error are kept.
func (f *fills) fetch(src *source, fl *flight) error {
	ctx, cancel := context.WithCancelCause(f.ctx)
	defer cancel(nil)
	silence := time.AfterFunc(f.patience, func() { cancel(errSilent) })
	defer silence.Stop()
	asked, waits, began := false, 0, time.Now()
	for tries := 1; ; tries++ {
		before := fl.progress()
		err := f.fetchOnce(ctx, src, fl, func() { silence.Reset(f.patience) })
		switch {
		case err == nil, err == errAbandoned:
			return err
		case f.ctx.Err() != nil:
			return errStopping
		case ctx.Err() != nil:
			return sourceSilent(src, err, f.patience)
		}
		if fl.progress() > before {
			tries = 0
		}
		switch errno := errnoOf(err); {
		case ufs.Throttled(err) > 0 && waits < throttleWaits && time.Since(began)+ufs.Throttled(err) <= throttleLimit:
			if fl.abandoned(abandonAfter) {
				return errAbandoned
			}
			silence.Stop()
			src.throttled.Add(1)
			pause(ctx, ufs.Throttled(err))
			src.throttled.Add(-1)
			silence.Reset(f.patience)
			tries, waits = 0, waits+1
		case !asked && (errno == syscall.ENOENT || errno == syscall.ESTALE || errno == syscall.EACCES || err == errRetired):
			asked = true
			fresh, different, askErr := f.sources.refresh(ctx, src)
			if askErr != nil {
				return askErr
			}
			switch {
			case different: // another name, or other credentials
				src = fresh
			case errno != syscall.EACCES:
				return sourceGone(src.GetPath(), err)
			case !ufs.Retryable(err):
				return sourceFailed(err)
			}
		case errno == syscall.ENOENT || errno == syscall.ESTALE:
			return sourceGone(src.GetPath(), err)
		case !ufs.Retryable(err) || tries >= flightTries || src.breaker.Resting():
			return sourceFailed(err)
		default:
			pause(ctx, retryPause<<max(0, tries-1))
		}
	}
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

// fetchOnce fetches the missing bytes with one Open, unless the source is left alone. It calls alive whenever data arrives.
func (f *fills) fetchOnce(ctx context.Context, src *source, fl *flight, alive func()) (err error) {
	if content := src.GetContent(); int64(len(content)) >= fl.end {
		copy(fl.rest(), content[fl.off+fl.progress():])
		fl.advance(fl.size())
		return nil
	}
	if src.patched() {
		return f.assemble(ctx, src, fl, alive)
	}
	if !src.GetPersisted() {
		return readErrorf(src.GetPath(), syscall.EIO, "%s is not in the under file system, and no worker has these bytes", src.GetPath())
	}
	if !src.Acquire() {
		return errRetired
	}
	defer src.Release()
	if cause := src.breaker.Await(ctx); ctx.Err() != nil {
		return ctx.Err()
	} else if cause != nil {
		return sourceLeftAlone(src, cause)
	}
	defer func() { src.breaker.Note(f.saysOfSource(ctx, err)) }()
	got := fl.progress()
	began := time.Now()
	var first time.Duration
	r, err := src.UFS().Open(ctx, src.GetName(), ufs.Version(src.GetVersion()), fl.off+got, fl.size()-got)
	if err != nil {
		return err
	}
	defer r.Close()
	early := proves(r)
	for buf := fl.rest(); len(buf) > 0; {
		n, err := r.Read(buf)
		buf = buf[n:]
		got += int64(n)
		f.counts.fromUFS.Add(int64(n))
		if n > 0 {
			alive()
			src.received.Add(int64(n))
			if first == 0 {
				first = time.Since(began)
				src.breaker.Note(nil) // a long read keeps no other one waiting
			}
		}
		if early && len(buf) > 0 {
			fl.advance(got)
		}
		switch {
		case err == io.EOF && len(buf) > 0:
			return io.ErrUnexpectedEOF
		case err == nil && len(buf) == 0:
			err = end(r)
		}
		if err != nil && err != io.EOF {
			return err
		}
		if fl.abandoned(abandonAfter) {
			return errAbandoned
		}
	}
	fl.advance(got)
	if fl.size() >= f.segment/2 {
		src.pace.note(first, time.Since(began)-first)
	}
	return nil
}

// saysOfSource is what the end of a read says of the source: a context that ended while the worker works on is silence.
func (f *fills) saysOfSource(ctx context.Context, err error) error {
	if ctx.Err() != nil && f.ctx.Err() == nil && !errors.Is(err, limit.ErrTurn) {
		return &ufs.Reason{Errno: syscall.ETIMEDOUT, Text: errSilent.Error(), Temporary: true}
	}
	return err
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

// keepBeside passes arriving bytes to the cache in a goroutine of its own, unless too many bytes wait for the disks. What it returns
// is for after the fetch, and reports whether all bytes were cached. A single chunk is cached only then: it takes no goroutine.
func (f *fills) keepBeside(src *source, fl *flight) (kept func() bool) {
	if !fl.keep || !f.keeping.TryAcquire(fl.size()) {
		fl.endKeeping()
		if fl.keep {
			f.refused.Store(time.Now().UnixNano())
		}
		return func() bool { return false }
	}
	keep := func() bool {
		defer f.keeping.Release(fl.size())
		defer fl.endKeeping()
		return f.keep(src, fl)
	}
	if fl.size() <= chunk {
		return keep
	}
	ended := make(chan bool, 1)
	go func() { ended <- keep() }()
	return func() bool { return <-ended }
}

// keep caches the flight's bytes chunk by chunk until the flight ends. A small file is put at once, so that it is packed.
func (f *fills) keep(src *source, fl *flight) bool {
	cached, err := f.cache.Acquire(src.info())
	if err != nil {
		f.log.Debug("cannot cache a file", "path", src.GetPath(), "err", err)
		return false
	}
	defer cached.Release()
	f.shares.assign(src.GetFileId(), src.GetPath())
	if fl.owner == nil {
		defer cached.Own(fl.off, fl.size()) // what came as a near copy meanwhile
	}
	step := int64(chunk)
	switch {
	case cached.Packs() && fl.size() == src.GetLength():
		step = fl.size()
	case fl.size() >= 4*keepBatch:
		step = keepBatch
	}
	for done := int64(0); done < fl.size(); {
		data, err := fl.follow(f.ctx, min(done+step, fl.size()))
		end := int64(len(data))
		if end < fl.size() {
			end = end / chunk * chunk
		}
		if end > done {
			kept, forgotten := fl.put(cached, done, data[done:end])
			if !kept {
				if !forgotten && fl.owner == nil {
					f.refused.Store(time.Now().UnixNano())
				}
				return false
			}
			done = end
			fl.setKept(done)
		}
		if err != nil {
			return false
		}
	}
	return true
}

// keepAgain offers the cache again what it refused of a flight. The caller needs the bytes cached, so it can wait for the
// disk. Files that are freed meanwhile stay freed.
func (f *fills) keepAgain(ctx context.Context, src *source, x *file, fl *flight) error {
	var missing int64
	for tries := 0; tries < keepTries; tries++ {
		missing = 0
		for _, gap := range x.cached.Missing(fl.off, fl.size()) {
			missing += gap.Len
		}
		if missing == 0 {
			return nil
		}
		if tries > 1 {
			pause(ctx, keepPause<<(tries-2))
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		f.keep(src, fl)
	}
	return notKept(src, missing)
}

// put caches bytes of the flight, unless the file was freed.
func (fl *flight) put(cached *blockcache.File, off int64, p []byte) (kept, forgotten bool) {
	fl.keeping.Lock()
	defer fl.keeping.Unlock()
	if fl.keeping.forgotten {
		return false, true
	}
	if fl.owner != nil {
		kept, _ = cached.PutNear(fl.off+off, p)
	} else {
		kept, _ = cached.Put(fl.off+off, p)
	}
	return kept, false
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
