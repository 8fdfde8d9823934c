package worker

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"sync"

	"goosefs/internal/crc"
	"goosefs/internal/host/memory"
	"goosefs/internal/wire"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"
)

// bodySender makes the requests of one order that send bytes of its file.
//
// A request reads its bytes from the cache's files while it sends them, so it takes hardly any memory, however long it waits for the link.
// Bytes that this worker lacks are fetched only once, into memory from the pool.
type bodySender struct {
	from     *pendingFile
	memory   *memory.Pool
	priority link.Priority
}

// send calls request with a range of the file. fetch reads that, if it is not cached here. If the range cannot be read, the request is
// canceled, and the error is that of the read: it is no fault of the store.
func (s bodySender) send(ctx context.Context, off, size int64, fetch readFunc, request func(context.Context, uploads.Body) error) error {
	sending, cancel := context.WithCancelCause(link.WithPriority(ctx, s.priority))
	defer cancel(nil)
	if sum, cached := s.from.checksum(off, size); cached {
		w := &window{off: off, size: size, failed: cancel, read: func(p []byte, off int64) error { return s.from.read(sending, p, off) }}
		if err := request(sending, uploads.Body{Data: w, Size: size, CRC32C: sum}); err != nil {
			return cmp.Or(context.Cause(sending), err)
		}
		return nil
	}
	release, err := s.memory.Acquire(ctx, size)
	if err != nil {
		return err
	}
	defer release()
	data := make([]byte, size)
	if err := fetch(ctx, data, off); err != nil {
		return err
	}
	return request(sending, uploads.Body{Data: bytes.NewReader(data), Size: size})
}

// readFunc fills p with the bytes of a file from an offset on.
type readFunc func(ctx context.Context, p []byte, off int64) error

// checksum reports whether this worker has all of a range. It returns its CRC-32C too, unless it has only a part of some chunk.
func (f *pendingFile) checksum(off, n int64) (_ *uint32, cached bool) {
	sum, whole := uint32(0), true
	for end := off + n; off < end; {
		block := f.cached(wire.BlockID(f.info.ID, off/f.info.BlockSize))
		if block == nil {
			return nil, false
		}
		at := off % f.info.BlockSize
		length := min(end-off, f.info.BlockSize-at)
		sums := block.Cached.Checksums(at, length)
		if block.Cached.Release(); sums == nil {
			return nil, false
		}
		whole = whole && at%crc.Chunk == 0 && (length%crc.Chunk == 0 || at+length == block.Info.Length)
		sum, off = crc.JoinChunks(sum, sums, length), off+length
	}
	if !whole {
		return nil, true
	}
	return &sum, true
}

// windowSize is how many bytes of a request's body are in memory.
const windowSize = 2 * crc.Chunk

// window reads a range of a file in whole chunks, so that each is verified once though HTTP asks for less. A transport may go on reading
// after its request has ended.
type window struct {
	off, size int64
	read      func(p []byte, off int64) error
	failed    func(error)

	mu   sync.Mutex
	at   int64 // of held, in the range
	held []byte
	err  error // of the first read that failed
}

// ReadAt implements [io.ReaderAt].
func (w *window) ReadAt(p []byte, off int64) (n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.err == nil && n < len(p) {
		switch at := off + int64(n); {
		case at >= w.size:
			return n, io.EOF
		case w.at <= at && at < w.at+int64(len(w.held)):
			n += copy(p[n:], w.held[at-w.at:])
		default:
			w.move(at)
		}
	}
	return n, w.err
}

func (w *window) move(to int64) {
	if w.held == nil {
		w.held = make([]byte, min(windowSize, w.size))
	}
	w.at, w.held = to, w.held[:min(windowSize-(w.off+to)%crc.Chunk, w.size-to)]
	if w.err = w.read(w.held, w.off+to); w.err != nil {
		w.failed(w.err)
	}
}
