// Package reader is the one way in which a client reads a file.
//
// It watches what the program does (pattern.go), hints the workers what to fetch ahead into their caches, and serves each read from the
// first of these that has its bytes: the buffer in this process (buffer.go), the disk of a worker on this host, a stream from a worker.
// Only a stream waits for a source, so a hit never waits for a miss.
package reader

import (
	"context"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/client/activity"
	"goosefs/internal/wire"

	"google.golang.org/grpc/mem"
)

// Source is the workers of one file.
type Source interface {
	// ReadLocal reads from the disk of a worker on this host, and never waits for a fetch. If n is 0, local reports whether the bytes
	// can be read there once they are cached.
	ReadLocal(ctx context.Context, p []byte, off int64) (n int, local bool)
	// Stream fills a sink with the bytes from off on, which lie in one block.
	Stream(ctx context.Context, to Sink, off int64) error
	// Hint asks for [off, end) to be cached, for a reader in sequence or one of the whole file. It returns how far that was granted.
	Hint(ctx context.Context, off, end int64, whole bool) (reached int64)
}

// Sink takes the bytes of a range as they arrive.
type Sink interface {
	// Missing returns how many bytes have yet to come.
	Missing() int
	// Fill reads n bytes, at most those that are missing. It may keep some though it fails.
	Fill(r io.Reader, n int) error
}

// Slice is a sink that fills memory of the caller.
type Slice []byte

// Missing implements [Sink].
func (s *Slice) Missing() int { return len(*s) }

// Fill implements [Sink].
func (s *Slice) Fill(r io.Reader, n int) error {
	got, err := io.ReadFull(r, (*s)[:n])
	*s = (*s)[got:]
	return err
}

// File describes what is read.
type File struct {
	Dir               string // whose files are expected to be read alike
	Length, BlockSize int64
	Cached            bool // workers keep what they fetch, so hints are of use
}

// Reader reads one version of a file. It is safe for concurrent use. Locks, in order: mu, Group.mu.
type Reader struct {
	group  *Group
	file   File
	source Source
	ctx    context.Context // ends before Close
	calls  sync.WaitGroup  // hints, and streams into the buffer
	local  atomic.Bool     // what ReadLocal last reported

	mu      sync.Mutex
	pattern pattern
	pages   []*page // by offset, apart
	closed  bool
}

// Open returns a reader that works until ctx ends.
func (g *Group) Open(ctx context.Context, file File, source Source) *Reader {
	r := &Reader{group: g, file: file, source: source, ctx: ctx}
	r.pattern = pattern{length: file.Length, habit: g.habits.of(file.Dir, file.Length), limit: hintFactor * g.Buffer}
	return r
}

// Close waits for the reader's calls, whose context has ended. It reports whether so much was read in sequence that the
// next reader is expected to take the whole file.
func (r *Reader) Close() (complete bool) {
	r.mu.Lock()
	if p := &r.pattern; !r.closed {
		r.group.habits.note(r.file.Dir, p.length, p.bytes, p.fromStart)
		complete = p.length > smallFile && p.length/4 <= p.fromStart && !r.group.NoWhole
	}
	r.closed = true
	r.mu.Unlock()
	r.Drop()
	r.calls.Wait()
	return complete
}

// Bytes returns how many bytes have been read.
func (r *Reader) Bytes() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pattern.bytes
}

// Expect says that exactly [off, off+n) is going to be read, in sequence.
func (r *Reader) Expect(off, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pattern.expect(off, min(n, r.file.Length-off))
}

// Prepare reads the first byte. A small file comes whole and stays in the buffer, unless only parts of such files are read. A large
// one gets the readahead that the files before it have earned.
func (r *Reader) Prepare(ctx context.Context) error {
	var first plan
	if r.file.Length <= smallFile && !r.pattern.habit.parts {
		first = plan{buffer: r.file.Length, inline: true}
	}
	if r.file.Length > smallFile && r.file.Cached {
		r.mu.Lock()
		if !r.closed {
			r.hintLocked(new(hint), 1, min(r.group.habits.spend(r.file.Dir), r.pattern.limit, r.file.Length), false)
		}
		r.mu.Unlock()
	}
	_, err := r.read(ctx, make([]byte, 1), 0, first)
	return err
}

// ReadAt fills p, all of which lies within the file.
func (r *Reader) ReadAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	return r.read(ctx, p, off, r.note(off, int64(len(p))))
}

func (r *Reader) read(ctx context.Context, p []byte, off int64, next plan) (n int, err error) {
	for n < len(p) && (err == nil || err == errAbandoned && ctx.Err() == nil) {
		var got int
		got, err = r.readSome(ctx, p[n:], off+int64(n), next)
		n += got
	}
	return n, err
}

// View is [Reader.ReadAt] for bytes that one page of the buffer holds, or is about to. They stay until release. Otherwise data is nil.
func (r *Reader) View(ctx context.Context, off, n int64) (data []byte, release func()) {
	pg, _ := r.hold(off)
	if pg == nil {
		return nil, nil
	}
	if off+n <= pg.end {
		if r.streamAhead(ctx, off, off+n, r.note(off, n)) == nil && pg.await(ctx) == nil {
			return (*pg.data)[off-pg.off:][:n], func() { r.release(pg) }
		}
	}
	r.release(pg)
	return nil, nil
}

// Note counts a read that the caller has served from a worker's disk by itself.
func (r *Reader) Note(off, n int64) { r.note(off, n) }

// plan is what to do beside a read.
type plan struct {
	buffer int64 // bytes behind it that should be in the buffer
	hinted bool  // workers fetch those, so that a local reader needs no buffer
	inline bool  // the read fetches them itself: a new goroutine would have to grow its stack
}

// note adds a read to the pattern, and sends the hints that are due.
func (r *Reader) note(off, n int64) plan {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := &r.pattern
	current := p.read(off, n)
	ahead := p.ahead(current)
	next := plan{buffer: p.buffer(current, ahead, r.group.Buffer)}
	if !r.file.Cached || r.closed || r.file.Length <= smallFile {
		return next
	}
	if current.hint.asked > 0 || ahead >= minHint && (ahead > next.buffer || !current.expected()) {
		r.hintLocked(&current.hint, r.bufferedLocked(current.end), current.end+ahead, false)
		next.hinted = !current.hint.refused
	}
	if earned := p.whole(); earned > 0 && !r.group.NoWhole {
		r.hintLocked(&p.wholeHint, 0, earned, true)
	}
	return next
}

func (r *Reader) hintLocked(h *hint, off, end int64, whole bool) {
	if !h.due(off, end, r.file.Length) {
		return
	}
	h.pending, h.asked = true, end
	r.calls.Go(func() {
		reached := r.source.Hint(r.ctx, off, end, whole)
		r.mu.Lock()
		defer r.mu.Unlock()
		h.answered(off, reached, r.file.Length)
	})
}

// readSome reads at least one byte, or fails.
func (r *Reader) readSome(ctx context.Context, p []byte, off int64, next plan) (int, error) {
	if r.ctx.Err() != nil {
		return 0, fs.ErrClosed
	}
	end := off + int64(len(p))
	p = p[:min(end, r.blockEnd(off))-off]
	pg, gap := r.hold(off)
	if pg == nil {
		n, local := r.source.ReadLocal(ctx, p, off)
		if r.local.Store(local); n > 0 {
			return n, nil
		}
	}
	if err := r.streamAhead(ctx, off, end, next); pg == nil && err != nil {
		return 0, err
	} else if pg == nil {
		pg, gap = r.hold(off)
	}
	if pg != nil {
		defer r.release(pg)
		if err := pg.await(ctx); err != nil {
			return 0, err
		}
		return copy(p, (*pg.data)[off-pg.off:]), nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	p = p[:min(int64(len(p)), gap)]
	rest := Slice(p)
	err := r.source.Stream(ctx, &rest, off)
	return len(p) - len(rest), err
}

// streamAhead fills the buffer for a read that comes from a stream.
func (r *Reader) streamAhead(ctx context.Context, off, end int64, next plan) error {
	if activity.Streamed(ctx, r.local.Load()); next.buffer == 0 || next.hinted && r.local.Load() {
		return nil
	}
	streams := r.extend(off, end, next.buffer)
	if next.inline && len(streams) == 1 {
		defer context.AfterFunc(ctx, streams[0].cancel)()
		return streams[0].run()
	}
	for _, s := range streams {
		go s.run()
	}
	return nil
}

func (r *Reader) blockEnd(off int64) int64 {
	return min(r.file.Length, (off/r.file.BlockSize+1)*r.file.BlockSize)
}

// idleAfter is how long a reader keeps its buffer without reading, if others need the memory.
const idleAfter = 30 * time.Second

// Group is what the readers of one process share: the memory for buffers, and what earlier files have taught.
//
// Pages never take more than Memory. Nobody waits for it: a read that gets no page is streamed into its caller's memory.
type Group struct {
	Buffer  int64 // bytes of one reader; 0 or less: no readahead
	Memory  int64 // bytes of all; 0: no limit
	NoWhole bool  // only what lies ahead of a run is speculated
	Pool    mem.BufferPool

	habits habits

	mu      sync.Mutex
	readers map[*Reader]holding // those with pages
	held    int64
	swept   time.Time
}

type holding struct {
	bytes   int64
	changed time.Time
}

// TakesParts reports whether readers are expected to take only a small part of a file in a directory.
func (g *Group) TakesParts(dir string, length int64) bool { return g.habits.of(dir, length).parts }

// cost returns the memory that a page takes.
func (pg *page) cost() int64 { return int64(wire.BufferCapacity(int(pg.end - pg.off))) }

// charge changes what a reader holds, and reports whether that fits.
func (g *Group) charge(r *Reader, change int64) bool {
	if g.Memory == 0 {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.held+change > g.Memory {
		return false
	}
	if g.readers == nil {
		g.readers = make(map[*Reader]holding)
	}
	g.held += change
	if g.readers[r] = (holding{g.readers[r].bytes + change, time.Now()}); g.readers[r].bytes == 0 {
		delete(g.readers, r)
	}
	return true
}

// share returns how many bytes a reader may buffer beyond its read. If that is less than a full buffer, idle readers lose theirs.
func (g *Group) share(r *Reader) int64 {
	if g.Memory == 0 {
		return max(g.Buffer, smallFile)
	}
	var idle []*Reader
	g.mu.Lock()
	share := min(g.Memory/int64(len(g.readers)+1), g.Memory-g.held+g.readers[r].bytes)
	if share < g.Buffer && time.Since(g.swept) >= time.Second {
		g.swept = time.Now()
		for other, h := range g.readers {
			if other != r && g.swept.Sub(h.changed) >= idleAfter {
				idle = append(idle, other)
			}
		}
	}
	g.mu.Unlock()
	for _, other := range idle {
		other.Drop()
	}
	return share
}
