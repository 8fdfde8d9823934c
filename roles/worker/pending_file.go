package worker

import (
	"context"
	"fmt"
	"io"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// persistStep is how many bytes of a file are read at once to be persisted.
const persistStep = 4 << 20

// pendingFile reads the verified bytes of a file that is to be stored: from this worker's cache as far as they were written to it, and
// otherwise as a client does. It is for any number of goroutines.
type pendingFile struct {
	info   client.Info
	cached func(id int64) *file
	file   *client.File
}

func (w *Worker) openPending(info client.Info) *pendingFile {
	return &pendingFile{info: info, cached: w.fills.openCached, file: w.masters.OpenChecked(info)}
}

func (f *pendingFile) close() { f.file.Close() }

func (f *pendingFile) read(ctx context.Context, p []byte, off int64) error {
	for len(p) > 0 {
		part := p[:min(int64(len(p)), f.info.BlockSize-off%f.info.BlockSize)]
		err := context.Cause(ctx)
		if err == nil && !f.readCached(part, off) {
			err = readAll(ctx, f.file, part, off)
		}
		if err != nil {
			return fmt.Errorf("at byte %d: %w", off, err)
		}
		p, off = p[len(part):], off+int64(len(part))
	}
	return nil
}

// readCached reads a range of one block, and reports whether this worker had all of it.
func (f *pendingFile) readCached(p []byte, off int64) bool {
	block := f.cached(wire.BlockID(f.info.ID, off/f.info.BlockSize))
	if block == nil {
		return false
	}
	defer block.Cached.Release()
	n, _ := block.Cached.ReadAt(p, off%f.info.BlockSize)
	return n == len(p)
}

func (f *pendingFile) copyTo(ctx context.Context, to io.Writer) error {
	buf := make([]byte, min(persistStep, f.info.Length))
	for off := int64(0); off < f.info.Length; off += persistStep {
		part := buf[:min(persistStep, f.info.Length-off)]
		if err := f.read(ctx, part, off); err != nil {
			return err
		}
		if _, err := to.Write(part); err != nil {
			return err
		}
	}
	return nil
}
