package client

import (
	"cmp"
	"errors"
	"io"

	"goosefs/internal/wire"
)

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
