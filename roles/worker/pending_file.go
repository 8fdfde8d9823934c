package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/worker/fill"
	"goosefs/ufs"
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
	n, _ := block.Cached.Peek(p, off%f.info.BlockSize)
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

// patched says whether a version consists of pieces of others.
func (s *source) patched() bool { return len(s.GetPatched()) > 0 }

// assemble fetches the bytes of a flight from the parts of a patched version, for readers that do not know of those. ESTALE says that the
// version is gone, or is plain by now.
func (f *fetcher) assemble(ctx context.Context, src *source, fl *fill.Flight) error {
	info, err := client.InfoOfPatched(src.FileSource)
	if err != nil {
		return err
	}
	file := f.assembler.OpenChecked(info)
	defer file.Close()
	for off, n := fl.Rest(); n > 0; off, n = fl.Rest() {
		buf, err := fl.Buffer(ctx)
		if err == nil {
			err = file.ReadParts(ctx, buf, off)
		}
		if err != nil {
			return err
		}
		fl.Advance(len(buf), true)
	}
	return nil
}

// cacheWhole has the workers assemble a patched version under its own id, as they do for a reader that knows no parts.
func (w *Worker) cacheWhole(ctx context.Context, info client.Info) {
	info.Patched = false
	from := w.masters.OpenChecked(info)
	defer from.Close()
	if err := copyAll(ctx, io.Discard, from); err != nil {
		w.log.Debug("cannot keep a stored file in the cache", "path", info.Path, "err", err)
	}
}

// splice sends a patched version to an upload. The under file system copies what it has already, and makes the holes.
func (w *Worker) splice(ctx context.Context, from *client.File, to *uploadSink, store ufs.Splicer) error {
	objects := map[int64]*source{} // of stored parts; nil: the store has it no more
	for piece, err := range from.Pieces(ctx) {
		if err != nil {
			return err
		}
		if _, known := objects[piece.Stored]; piece.Stored != 0 && !known {
			objects[piece.Stored] = w.storedPart(ctx, piece.Stored, to.src)
		}
		switch object := objects[piece.Stored]; {
		case piece.Hole:
			err = to.took(piece.Length, store.Skip(piece.Length))
		case object != nil:
			if err = store.Splice(ctx, ufs.Object{Name: object.GetName(), Version: ufs.Version(object.GetVersion())}, piece.At, piece.Length); errnoOf(err) == syscall.ENOENT {
				err = sourceGone(object.GetPath(), err)
			}
			err = to.took(piece.Length, err)
		default:
			err = copyRange(ctx, to, from, piece.Offset, piece.Length)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// storedPart finds a part in the under file system of an upload; nil if it is not there. The cache may still have it then.
func (w *Worker) storedPart(ctx context.Context, id int64, upload *source) *source {
	src, err := w.sources.ask(ctx, id)
	if err != nil || !src.GetPersisted() || src.GetMountId() != upload.GetMountId() || readSource(ctx, src, make([]byte, 1), 0) != nil {
		return nil
	}
	return src
}

// copyRange writes n bytes of a file from an offset on.
func copyRange(ctx context.Context, to io.Writer, from *client.File, off, n int64) error {
	buf := make([]byte, min(persistStep, n))
	for end := off + n; off < end; {
		part := buf[:min(int64(len(buf)), end-off)]
		if err := readAll(ctx, from, part, off); err != nil {
			return fmt.Errorf("at byte %d: %w", off, err)
		}
		if _, err := to.Write(part); err != nil {
			return err
		}
		off += int64(len(part))
	}
	return nil
}

// copyAll writes all of a file.
func copyAll(ctx context.Context, to io.Writer, from *client.File) error {
	return copyRange(ctx, to, from, 0, from.Info().Length)
}

// copyFile writes the bytes of a file to another one, which the leader made for them, and completes, or removes if this fails.
func (w *Worker) copyFile(ctx context.Context, src *clusterpb.FileSource, to *clusterpb.CopyTarget) error {
	info, err := w.masters.Stat(ctx, src.GetPath(), client.StatOptions{MaxAge: -1})
	if err == nil && info.ID != src.GetFileId() && !(info.SharesBytes() && info.Number == src.GetFileId()) {
		err = writeErrorf(src.GetPath(), syscall.ESTALE, "%s was moved or replaced", src.GetPath())
	}
	if err != nil {
		return err
	}
	from := w.masters.OpenChecked(info)
	defer from.Close()
	out := w.masters.Fill(ctx, client.Info{
		ID: to.GetFileId(), Path: to.GetPath(), BlockSize: to.GetBlockSize(), MountID: to.GetMountId(), UFSPath: to.GetUfsPath(),
		Owner: to.GetOwner(), Group: to.GetGroup(), Mode: to.GetMode(),
	}, client.WriteType(to.GetWriteType()))
	if err := copyAll(ctx, out, from); err != nil {
		return errors.Join(err, out.Cancel())
	}
	return disturbed(to, out.Finish())
}

// disturbed says that a copy is to be made again if its file is not what was written. That the original had changed would have the same
// errno, and be final.
func disturbed(to *clusterpb.CopyTarget, err error) error {
	if errnoOf(err) != syscall.ESTALE {
		return err
	}
	return writeErrorf(to.GetPath(), syscall.EBUSY, "the copy was disturbed, as by another leader: %v", err)
}
