package worker

import (
	"context"
	"sync"
	"time"

	"goosefs/wire/clusterpb"
)

// flight is the fetch of one range of a file. Concurrent readers share it, as with singleflight.
// Each user holds a reference; the last release returns the buffer to the pool.
type flight struct {
	file     int64
	off, end int64         // off at a chunk's border
	keep     bool          // its bytes are offered to the cache
	ended    chan struct{} // closed when it is over, kept or not

	owner *clusterpb.BlockOwner // the worker that the bytes are fetched from, for near copies; nil: the under file system

	freed uint64 // [fills.frees] from which on its file counts as freed; 0: it does not. The lock of the fills guards it

	keeping struct {
		sync.Mutex      // held while bytes are put into the cache
		forgotten  bool // no more are
	}

	mu struct {
		sync.Mutex
		data      []byte        // nil until the flight has left
		got       int64         // bytes of data that are there, and proven
		kept      int64         // bytes that the cache has taken
		keepEnded bool          // it takes no more: it has all, or refused
		err       error         // why there will not be more
		more      chan struct{} // closed when one of those above changes; nil: nobody waits
		served    int64         // bytes that readers have copied
		refs      int
		waiting   int       // readers who wait for bytes
		wanted    time.Time // when somebody last asked for bytes
	}
}

// newFlight returns a flight that has not started. It has three references: of the list in [fills], of the goroutine that
// fetches, and of the caller.
func newFlight(file, off, end int64, keep bool) *flight {
	fl := &flight{file: file, off: off, end: end, keep: keep, ended: make(chan struct{})}
	fl.mu.refs, fl.mu.wanted = 3, time.Now()
	return fl
}

// forget stops caching the flight's bytes. When it returns, no bytes are being cached.
func (fl *flight) forget() {
	fl.keeping.Lock()
	defer fl.keeping.Unlock()
	fl.keeping.forgotten = true
}

func (fl *flight) size() int64 { return fl.end - fl.off }

// hold adds a reference. The caller must know that there is one already.
func (fl *flight) hold() {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.refs++
}

// release drops a reference and returns the buffer if it was the last, and how many of its bytes readers got.
func (fl *flight) release() (unused []byte, served int64) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.refs--
	if fl.mu.refs > 0 {
		return nil, 0
	}
	unused, fl.mu.data = fl.mu.data, nil
	return unused, min(fl.mu.served, fl.size())
}

// countServed counts bytes that a reader has copied.
func (fl *flight) countServed(n int) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.served += int64(n)
}

// setBuffer sets the buffer before the fetch starts.
func (fl *flight) setBuffer(buf []byte) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.data = buf
}

// rest returns the part of the buffer after the received bytes. Only the fetching goroutine may use it.
func (fl *flight) rest() []byte {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.mu.data[fl.mu.got:]
}

// advance records that the first got bytes were received and verified.
func (fl *flight) advance(got int64) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.got = got
	fl.wakeLocked()
}

// setKept records how many bytes the cache has stored.
func (fl *flight) setKept(kept int64) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.kept = kept
	fl.wakeLocked()
}

// endKeeping records that the cache stores no more bytes.
func (fl *flight) endKeeping() {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.keepEnded = true
	fl.wakeLocked()
}

// fail records that no more bytes will come.
func (fl *flight) fail(err error) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.err = err
	fl.wakeLocked()
}

func (fl *flight) wakeLocked() {
	if fl.mu.more != nil {
		close(fl.mu.more)
		fl.mu.more = nil
	}
}

// progress returns how many bytes were received.
func (fl *flight) progress() int64 {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.mu.got
}

// abandoned reports whether no reader has waited for bytes for the given time.
func (fl *flight) abandoned(long time.Duration) bool {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.mu.waiting == 0 && time.Since(fl.mu.wanted) > long
}

// wait waits until the given number of bytes was received, and returns all received bytes. The caller must hold a reference
// while it uses them.
func (fl *flight) wait(ctx context.Context, bytes int64) ([]byte, error) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.waiting++
	defer func() {
		fl.mu.waiting--
		fl.mu.wanted = time.Now()
	}()
	return fl.waitLocked(ctx, bytes)
}

// follow is wait for the cache: unlike a reader, it does not keep the fetch running.
func (fl *flight) follow(ctx context.Context, bytes int64) ([]byte, error) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.waitLocked(ctx, bytes)
}

func (fl *flight) waitLocked(ctx context.Context, bytes int64) ([]byte, error) {
	for fl.mu.got < bytes {
		if fl.mu.err != nil {
			return fl.mu.data[:fl.mu.got], fl.mu.err
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		fl.sleepLocked(ctx)
	}
	return fl.mu.data[:fl.mu.got], nil
}

// sleepLocked unlocks until something changes.
func (fl *flight) sleepLocked(ctx context.Context) {
	if fl.mu.more == nil {
		fl.mu.more = make(chan struct{})
	}
	more := fl.mu.more
	fl.mu.Unlock()
	defer fl.mu.Lock()
	select {
	case <-more:
	case <-ctx.Done():
	}
}

// waitKept waits until the cache has stored the given number of bytes. It returns errNotKept if the cache refused them, or
// the error of the fetch.
func (fl *flight) waitKept(ctx context.Context, bytes int64) error {
	fl.interest(+1)
	defer fl.interest(-1)
	fl.mu.Lock()
	defer fl.mu.Unlock()
	for fl.mu.kept < bytes {
		switch {
		case fl.mu.err != nil:
			return fl.mu.err
		case fl.mu.keepEnded:
			return errNotKept
		case ctx.Err() != nil:
			return ctx.Err()
		}
		fl.sleepLocked(ctx)
	}
	return nil
}

// waitEnded waits until the fetch has ended and the cache has stored or refused its bytes.
func (fl *flight) waitEnded(ctx context.Context) error {
	fl.interest(+1)
	defer fl.interest(-1)
	select {
	case <-fl.ended:
	case <-ctx.Done():
		return ctx.Err()
	}
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.mu.err
}

func (fl *flight) interest(change int) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.mu.waiting += change
	fl.mu.wanted = time.Now()
}

// read copies received bytes from off on, and waits for at least one. While it waits it calls beat at each heartbeat.
func (fl *flight) read(ctx context.Context, p []byte, off int64, beat func() error) (int, error) {
	for {
		try, cancel := context.WithTimeout(ctx, heartbeat)
		data, err := fl.wait(try, off-fl.off+1)
		cancel()
		if err == nil {
			return copy(p, data[off-fl.off:]), nil
		}
		if err != context.DeadlineExceeded || ctx.Err() != nil {
			return 0, err
		}
		if err := beat(); err != nil {
			return 0, err
		}
	}
}
