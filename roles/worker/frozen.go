package worker

import (
	"context"
	"errors"
	"io"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
	"goosefs/ufs/scheme"
)

// openUFS opens the under file system at uri. A frozen state consists of files that the worker reads itself.
func (w *Worker) openUFS(uri string, options map[string]string) (ufs.UFS, string, error) {
	if !frozen.Is(uri) {
		return w.options.OpenUFS(uri, options)
	}
	u, err := frozen.New(uri, options, frozenFiles{w})
	if err != nil {
		return nil, "", err
	}
	return u, scheme.KindFrozen, nil
}

// frozenFiles reads the files of frozen states. They are cached as parts of the state, and not by themselves, too.
type frozenFiles struct{ *Worker }

// ReadList implements [frozen.Files].
func (f frozenFiles) ReadList(ctx context.Context, path string) ([]byte, error) {
	file, err := f.masters.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	list := make([]byte, file.Info().Length)
	return list, readAll(ctx, file, list, 0)
}

// ReadFile implements [frozen.Files].
func (f frozenFiles) ReadFile(ctx context.Context, id int64, p []byte, off int64) error {
	src, err := f.sources.of(ctx, id)
	if err != nil {
		return changedSinceFrozen(err)
	}
	if f.readCached(src, p, off) {
		return nil
	}
	if !src.GetPersisted() {
		return f.readWritten(ctx, src, p, off)
	}
	inSnapshot := strings.HasPrefix(src.GetPath(), frozen.SnapshotDir+"/")
	if inSnapshot && frozen.WithoutVersionID(src.GetVersion()) != src.GetVersion() && f.readWritten(ctx, src, p, off) == nil {
		return nil // through the cache, where the image of the next snapshot finds it
	}
	err = readSource(ctx, src, p, off)
	if errno := errnoOf(err); errno != syscall.ENOENT && errno != syscall.ESTALE && errno != syscall.EACCES && err != errRetired {
		return err
	}
	if inSnapshot { // another worker may have pinned it
		return f.readWritten(ctx, src, p, off)
	}
	fresh, different, askErr := f.sources.refresh(ctx, src)
	switch {
	case askErr != nil:
		return changedSinceFrozen(askErr)
	case different: // another name, or other credentials
		return changedSinceFrozen(readSource(ctx, fresh, p, off))
	}
	return changedSinceFrozen(err)
}

// changedSinceFrozen says of an error about a version that is gone what to do.
func changedSinceFrozen(err error) error {
	if errno := errnoOf(err); errno != syscall.ENOENT && errno != syscall.ESTALE {
		return err
	}
	return readErrorf(placeOf(err, "a file"), syscall.ESTALE, "a file was changed or removed after its tree was frozen: freeze the tree again (%v)", err)
}

// readCached reads the range from this worker's cache, if all of it is there.
func (f frozenFiles) readCached(src *source, p []byte, off int64) bool {
	if !f.cache.Has(src.GetFileId()) {
		return false
	}
	cached, err := f.cache.Acquire(src.info())
	if err != nil {
		return false
	}
	defer cached.Release()
	n, _ := cached.ReadAt(p, off)
	return n == len(p)
}

// readSource reads the range from where the file is.
func readSource(ctx context.Context, src *source, p []byte, off int64) error {
	if !src.Acquire() {
		return errRetired
	}
	defer src.Release()
	r, _, err := src.openRange(ctx, off, int64(len(p)))
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := io.ReadFull(r, p); err != nil {
		return err
	}
	return end(r)
}

// readWritten reads the range of a file that only workers have.
func (f frozenFiles) readWritten(ctx context.Context, src *source, p []byte, off int64) error {
	info, err := f.masters.Stat(ctx, src.GetPath(), client.StatOptions{})
	if err != nil {
		return changedSinceFrozen(err)
	}
	if info.ID != src.GetFileId() {
		return changedSinceFrozen(writeErrorf(src.GetPath(), syscall.ESTALE, "%s was moved or replaced", src.GetPath()))
	}
	file := f.masters.OpenInfo(info)
	defer file.Close()
	return readAll(ctx, file, p, off)
}

// readAll fills p from off on.
func readAll(ctx context.Context, file *client.File, p []byte, off int64) error {
	switch n, err := file.ReadAt(ctx, p, off); {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case n < len(p):
		return io.ErrUnexpectedEOF
	}
	return nil
}
