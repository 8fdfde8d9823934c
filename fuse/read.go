package fuse

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Read fills buf from an offset, up to the end of the file. It never answers with less: the kernel would take the file to
// end there.
func (s *fileSystem) Read(cancel <-chan struct{}, in *gofuse.ReadIn, buf []byte) (gofuse.ReadResult, gofuse.Status) {
	s.m.stats.reads.Add(1)
	ctx, stop := s.m.readRequest(cancel, in)
	defer stop()
	n, off := node{s.m, in.NodeId}, int64(in.Offset)
	if s.m.changes != nil {
		if changing := s.m.openNodes.find(n.id); changing != nil {
			changing.read.Store(true)
			changing.refills.reading(off, off+int64(len(buf)))
		}
	}
	h := s.m.handles.files.of(in.Fh)
	for try := 1; ; try++ {
		result, errno := n.read(ctx, h, in.Fh&handleWritten == 0, buf, off)
		if f := n.draft(); f != nil && errno == 0 && intoPages(in) {
			if _, viewed := result.(viewResult); viewed { // the draft has just begun, and needs the bytes in buf
				result.Done()
				continue
			}
			f.Gave(buf[:result.Size()], off, len(buf))
		}
		if errno != 0 || result.Size() == len(buf) || !intoPages(in) {
			return result, status(errno)
		}
		// The kernel fills the rest with zeros. They must be behind the end, for the kernel as for the version that is read by now.
		confirmed, err := n.opened().confirmEnd(off, len(buf))
		if confirmed && n.length() <= off+int64(result.Size()) {
			return result, gofuse.OK
		}
		if result.Done(); err == nil && try < reloads {
			continue
		}
		if len(buf) > os.Getpagesize() { // readahead, whose error no program sees
			return nil, gofuse.EIO
		}
		return nil, status(s.m.failed("read", n.path(), errUnconfirmed))
	}
}

// read reads by a handle, which may be nil. readOnly reports whether the file was opened only for reading.
func (n node) read(ctx context.Context, h *handle, readOnly bool, buf []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	for try := 0; ; try++ {
		if f := n.draft(); f != nil {
			return n.with(f).readDraft(ctx, buf, off, readOnly)
		}
		version := n.readable(ctx)
		if version == nil {
			return nil, syscall.ESTALE // to say that the file is empty would be wrong
		}
		read := n.readUnopened
		if h != nil {
			read = h.read
		}
		result, errno := read(ctx, version, buf[:max(0, min(int64(len(buf)), version.Length-off))], off)
		if errno != syscall.ESTALE || !n.reload(ctx, version, try) {
			return result, errno
		}
	}
}

// readable is the version that is to be read; nil if none is known.
func (n node) readable(ctx context.Context) *client.Info {
	o := n.opened()
	if o != nil && o.version.Load() != nil {
		return o.version.Load()
	}
	if n.lastEntry() == nil {
		_, _ = n.locate(ctx) // or the table of nodes has to do
	}
	info, known := n.version()
	switch {
	case !known:
		return nil
	case o == nil:
		return &info
	}
	o.use(&info, false)
	return o.version.Load()
}

// reloads bounds how often one read follows a file that others keep changing.
const reloads = 100

// reload is for a read that found a version gone. It says whether another try may help: the file has a later one, or its bytes have moved.
func (n node) reload(ctx context.Context, failed *client.Info, try int) bool {
	if try >= reloads || !n.m.inodes.current(n.id) {
		return false
	}
	info, err := n.locate(ctx)
	if err != nil || info.ID == failed.ID && try > 0 {
		return false
	}
	if o := n.opened(); o != nil {
		o.use(&info, true)
	}
	go n.show(info) // the kernel holds the pages that are being read
	return true
}

// read fills want with bytes of a version.
func (h *handle) read(ctx context.Context, version *client.Info, want []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	k := h.use(version)
	defer h.n.m.readers.release(k, true)
	return k.fill(ctx, want, off)
}

// fill reads all of want.
func (k *nodeReader) fill(ctx context.Context, want []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	result, err := k.answer(ctx, want, off)
	if err == nil {
		return result, 0
	}
	if ctx.Err() == nil { // other programs keep their readahead when one is killed
		k.n.m.prefetcher.failed()
		k.n.m.readers.retire(k)
	}
	return nil, k.n.m.failed("read", k.n.path(), err)
}

// viewResult needs Slices: after Bytes, go-fuse calls Done before it writes.
type viewResult struct {
	data    []byte
	release func()
}

func (r viewResult) Slices() ([][]byte, gofuse.Status)      { return [][]byte{r.data}, gofuse.OK }
func (r viewResult) Bytes(p []byte) ([]byte, gofuse.Status) { return p[:copy(p, r.data)], gofuse.OK }
func (r viewResult) Size() int                              { return len(r.data) }
func (r viewResult) Done()                                  { r.release() }

// answer reads len(want) bytes. It uses want only if it has no better memory.
func (k *nodeReader) answer(ctx context.Context, want []byte, off int64) (gofuse.ReadResult, error) {
	if len(want) == 0 {
		return gofuse.ReadResultData(nil), nil
	}
	var r viewResult
	r.data, r.release = k.View(ctx, off, len(want))
	done := len(r.data)
	if r.data == nil {
		if r.data, r.release = k.n.m.buffers.Get(len(want)); r.data == nil {
			r.data, r.release = want, func() {}
		}
	}
	for done < len(want) {
		got, err := k.ReadAt(ctx, r.data[done:], off+int64(done))
		if err == nil && got == 0 || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if done += got; err != nil && done < len(want) {
			r.release()
			return nil, err
		}
	}
	k.n.m.stats.bytes.Add(int64(len(want)))
	return r, nil
}

// firstReads are the times at which files were first read. An older answer still says that no worker has the file.
type firstReads struct{ lockedMap[uint64, int64] } // Unix nanoseconds, by node

// since says whether a file was read after an answer about it came.
func (r *firstReads) since(node uint64, a *names.Entry) bool {
	return a != nil && r.of(node) > a.Learned.UnixNano()
}

// firstBlockCached says if a worker has bytes of the file's beginning.
func firstBlockCached(info client.Info) bool {
	return len(info.Blocks) > 0 && slices.ContainsFunc(info.Blocks[0].Locations, client.Location.Cached)
}

const smallFile = 1 << 20 // is read at once when it is opened for the first time

// firstRead reads the beginning of a file that no worker has yet: it may have changed in its source since it was listed, and
// only the source knows. Then the masters look at the source again, and the kernel, told ESTALE, opens the new version. Later,
// during a read, it would be too late for that. What is read stays for the program; what fails would fail again.
func (h *handle) firstRead(ctx context.Context) error {
	info := h.opened
	if info.Length == 0 || h.n.m.firstReads.since(h.n.id, h.n.lastEntry()) {
		return nil
	}
	k := h.use(info)
	defer h.n.m.readers.release(k, true)
	m, began := h.n.m, time.Now()
	err := k.Prepare(ctx)
	if err == nil || errors.Is(err, io.EOF) {
		m.firstReads.set(h.n.id, time.Now().UnixNano())
		m.prefetcher.waited(time.Since(began))
		return nil
	}
	if errnoOf(err) != syscall.ESTALE {
		return err
	}
	// Stat would show the version of a draft, which is the old one until its publication has returned.
	if now, findErr := m.tree.Find(ctx, h.inode.number); findErr == nil && (now.ID != info.ID || now.Percent == 100) {
		return nil // a client has written it, or other workers have all of it by now. Reads follow both
	}
	if p := h.n.path(); p != "" {
		if now, statErr := m.tree.Stat(ctx, p, client.StatOptions{Sync: true}); statErr == nil && now.ID != info.ID {
			m.names.Invalidate(p)
			m.inodes.giveUp(h.n.id)
		} else if errors.Is(statErr, syscall.ENOENT) { // the kernel's second try may come before the masters' push
			m.names.Invalidate(p)
			m.mark(p, m.trust.tick(), false)
		}
	}
	return err
}
