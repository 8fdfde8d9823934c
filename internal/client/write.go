package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"
)

// Writer writes a new file, in order. It is for one goroutine; exactly one of Close, Finish and Cancel ends it.
//
// Nobody else reads the file before Close. If it fails, or the program dies, the masters remove what is left of the file.
type Writer struct {
	fs   *FS
	info Info
	kind WriteType
	most int             // copies of what only the cache has
	ctx  context.Context // of the streams
	end  context.CancelFunc

	length    int64
	expected  int64       // its length; 0: not known
	start     []byte      // of the file, all of it while it is short, see [Writer.resend]
	source    io.ReaderAt // has all that was written; may be nil
	block     *copies     // of the block that is being written; nil between two
	file      *outStream  // of the whole file, to the under file system
	blocks    []*writtenBlock
	lent      lentBlocks
	refusals  refusals
	noSpares  bool
	lacksCopy bool
	nocache   bool  // the cache took no more; the file goes on without it
	err       error // of the first failure
	closed    bool
	fills     bool // a file of somebody else

	roomWaited time.Duration // of [spareRoomWait]
}

// CreateFile makes a new file at path, which must not exist, for writing.
func (f *FS) CreateFile(ctx context.Context, path string, o CreateOptions) (*Writer, error) {
	kind, err := f.writeType(ctx, path, o)
	if err != nil {
		return nil, err
	}
	info, err := f.create(ctx, "create", path, kind, o)
	if err != nil {
		return nil, err
	}
	w := &Writer{fs: f, info: info, kind: kind, most: max(1, o.Copies)}
	w.ctx, w.end = context.WithCancel(history.Pin(ctx, info.ClusterID))
	return w, nil
}

// Fill writes a file that somebody else has created, and completes after [Writer.Finish], or removes after [Writer.Cancel].
func (f *FS) Fill(ctx context.Context, info Info, kind WriteType) *Writer {
	w := &Writer{fs: f, info: info, kind: kind, fills: true}
	w.ctx, w.end = context.WithCancel(history.Pin(ctx, info.ClusterID))
	return w
}

// Info is the file as it was when it was created.
func (w *Writer) Info() Info { return w.info }

// Write implements [io.Writer]. After an error only Cancel makes sense.
func (w *Writer) Write(p []byte) (n int, err error) {
	if w.closed {
		return 0, &fs.PathError{Op: "write", Path: w.info.Path, Err: syscall.EBADF}
	}
	for n < len(p) && w.err == nil {
		part := p[n:min(len(p), n+int(w.blockRemaining()))]
		w.err = w.writePart(part)
		if w.err == nil {
			n += len(part)
			w.keep(part)
			w.length += int64(len(part))
			w.err = w.topUpLast()
		}
	}
	return n, w.err
}

// blockRemaining is how many bytes fit into the block that is being written, or the next.
func (w *Writer) blockRemaining() int64 { return w.info.BlockSize - w.length%w.info.BlockSize }

// writePart writes bytes of one block.
func (w *Writer) writePart(p []byte) error {
	if w.kind.through() {
		if err := w.toFile(func(to *outStream) error { return to.write(p) }); err != nil {
			return err
		}
	}
	if !w.kind.cached() || w.nocache {
		return nil
	}
	return w.continueUncached(w.writeBlock(p))
}

// writeBlock writes bytes to the cache, and ends the block when it is full.
func (w *Writer) writeBlock(p []byte) error {
	full := int64(len(p)) == w.blockRemaining()
	err := w.toBlock(w.length/w.info.BlockSize, func(to *copies) error {
		if err := to.write(p); err != nil || !full {
			return err
		}
		return to.commit()
	})
	if err == nil && full {
		w.endBlock()
	}
	return err
}

// endBlock notes that a block is written.
func (w *Writer) endBlock() {
	w.blocks = append(w.blocks, &writtenBlock{w.block.streams[0].block, w.block.workers()})
	w.block = nil
}

// topUpLast makes the copies that a block lacks which has just ended.
func (w *Writer) topUpLast() error {
	if w.block != nil || w.kind.through() || !w.kind.cached() {
		return nil
	}
	if last := w.blocks[len(w.blocks)-1:]; len(last[0].at) < w.wantedCopies() {
		w.lent.copying.Wait()
		return w.restore(last)
	}
	return nil
}

// continueUncached lets a file that goes to the under file system do without the cache.
func (w *Writer) continueUncached(err error) error {
	if err == nil || !w.kind.through() || w.ctx.Err() != nil {
		return err
	}
	w.fs.cfg.Log.Debug("cannot cache the file while it is written", "path", w.info.Path, "err", err)
	w.block.cancel()
	w.block, w.nocache = nil, true
	return nil
}

// Close makes the file complete: it has its length, and whoever opens it can read all of it. If it fails the file is
// cancelled.
func (w *Writer) Close() error {
	return w.close(func() error {
		err := w.fs.complete(w.ctx, "complete", w.info.Path, w.length, w.kind)
		if err == nil && w.lacksCopy {
			err = w.fs.AwaitStored(w.ctx, w.info.Path)
		}
		return err
	})
}

// Finish is Close of a file that somebody else completes: all its bytes are where they are to be.
func (w *Writer) Finish() error { return w.close(func() error { return nil }) }

func (w *Writer) close(complete func() error) error {
	if w.closed {
		return &fs.PathError{Op: "close", Path: w.info.Path, Err: syscall.EBADF}
	}
	w.lent.copying.Wait()
	err, earlier := w.err, len(w.blocks)
	if err == nil && w.file != nil {
		err = w.toFile((*outStream).commit)
		w.file = nil
	}
	if err == nil && w.block != nil {
		if err = w.toBlock((w.length-1)/w.info.BlockSize, (*copies).commit); err == nil {
			w.endBlock()
			err = w.topUpLast()
		}
		err = w.continueUncached(err)
	}
	if err == nil && !w.kind.through() {
		err = w.restore(w.blocks[:earlier])
	}
	if err == nil {
		err = complete()
	}
	if err != nil {
		return errors.Join(err, w.Cancel())
	}
	w.closed = true
	w.end()
	return nil
}

// Cancel removes what was written, and the file.
func (w *Writer) Cancel() error {
	if w.closed {
		return nil
	}
	w.closed = true
	w.end()
	w.lent.copying.Wait()
	w.block.cancel()
	if w.file != nil {
		w.file.cancel()
	}
	if w.fills {
		return nil
	}
	ctx, cancel := context.WithTimeout(history.Pin(w.fs.ctx, w.info.ClusterID), w.fs.cfg.StreamTimeout)
	defer cancel()
	req := &pb.RemoveBlocksPRequest{}
	for _, b := range w.blocks {
		req.BlockIds = append(req.BlockIds, b.id)
	}
	err := change(ctx, w.fs.files("cancel", w.info.Path).RemoveBlocks, req)
	return errors.Join(err, w.fs.removeVersion(ctx, w.info))
}

// removeVersion removes a file that was not completed, unless its path is another's by now.
func (f *FS) removeVersion(ctx context.Context, info Info) error {
	now, err := f.statAlone(ctx, info.Path, StatOptions{})
	if errors.Is(err, fs.ErrNotExist) || err == nil && now.ID != info.ID {
		return nil
	}
	if err != nil {
		return err
	}
	err = f.Remove(ctx, info.Path, RemoveOptions{CacheOnly: !now.Completed})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// A worker that dies takes what was written to it along. The writer of a short file still has all of that, and so has one that was told
// where to find it. It writes it again to another worker.

const (
	resendMost  = 4 << 20 // bytes of a file that are kept for it
	resendPiece = 1 << 20 // bytes that are read at once from where they are
	resendTries = 3       // workers that may die one after the other
)

// ResendFrom names a file that has all that is written, from the start on, for as long as the writer is used.
func (w *Writer) ResendFrom(file io.ReaderAt) { w.source = file }

// keep keeps what was written behind all before, if the file is still short.
func (w *Writer) keep(p []byte) {
	switch {
	case w.source != nil:
	case w.length+int64(len(p)) > cmp.Or(w.fs.cfg.ResendBytes, resendMost):
		w.start = nil
	case int64(len(w.start)) == w.length:
		w.start = append(w.start, p...)
	}
}

// resend says whether a call failed because a worker died, and all that it had can be written again.
func (w *Writer) resend(try int, err error) bool {
	lost, _ := errors.AsType[*unreachableError](err)
	return lost != nil && try < resendTries && w.hasAll() && w.ctx.Err() == nil
}

// mayPassOver reports whether a block failed because a worker is full, and can be written to others.
func (w *Writer) mayPassOver(err error) bool {
	_, full := errors.AsType[*fullError](err)
	return full && w.hasAll() && !w.kind.through()
}

// hasAll says whether all that was written can be written again.
func (w *Writer) hasAll() bool { return w.source != nil || int64(len(w.start)) == w.length }

// repeat gives what was written between two offsets to write, as far as the writer has it.
func (w *Writer) repeat(from, to int64, write func([]byte) error) error {
	if w.source == nil {
		have := int64(len(w.start))
		return write(w.start[min(from, have):min(to, have)])
	}
	return repeatFrom(w.source, from, to, write)
}

func repeatFrom(source io.ReaderAt, from, to int64, write func([]byte) error) error {
	buf := make([]byte, min(resendPiece, to-from))
	for from < to {
		part := buf[:min(int64(len(buf)), to-from)]
		if n, err := source.ReadAt(part, from); n < len(part) {
			return err
		}
		if err := write(part); err != nil {
			return err
		}
		from += int64(len(part))
	}
	return nil
}

// toFile does something with the stream to the under file system, which has all bytes before.
func (w *Writer) toFile(do func(*outStream) error) (err error) {
	for try := 1; ; try++ {
		if w.file == nil {
			if w.file, err = w.openFile(); err != nil {
				return err
			}
			err = w.repeat(0, w.length, w.file.write)
		}
		if err == nil {
			err = do(w.file)
		}
		if !w.resend(try, err) {
			return err
		}
		w.file.cancel()
		w.file = nil
	}
}

// toBlock does something with the streams of a block, which have all its bytes before.
func (w *Writer) toBlock(index int64, do func(*copies) error) (err error) {
	var have []*outStream
	for try := 1; ; try++ {
		if w.block == nil {
			if w.block, err = w.openBlock(wire.BlockID(w.info.ID, index), have); err != nil {
				return err
			}
			err = w.repeat(index*w.info.BlockSize, w.length, w.block.write)
		}
		if err == nil {
			err = do(w.block)
		}
		if !w.resend(try, err) && !w.mayPassOver(err) {
			return err
		}
		have = w.block.complete()
		w.block.cancel()
		w.block = nil
	}
}
