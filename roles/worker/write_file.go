package worker

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"

	"goosefs/blockcache"
	"goosefs/internal/host/memory"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// receiveFile sends a file to its under file system, where nobody sees it yet. The masters give it its name when the client completes
// the file.
func (s *blockService) receiveFile(ctx context.Context, stream writeStream, o *pb.CreateUfsFileOptions) error {
	if o.GetUfsPath() == "" {
		return &fs.PathError{Op: "write", Path: "a file without an under file system path", Err: syscall.EINVAL}
	}
	src, err := s.sources.destination(ctx, o.GetMountId(), o.GetUfsPath())
	if err != nil {
		return err
	}
	if !src.Acquire() {
		return fileFailed(src, errRetired)
	}
	defer src.Release()
	defer s.openWrites.add(src.GetFileId())()
	ctx = link.WithPatience(ctx, s.sources.patience)
	if src.GetUpload() == "" { // a leader of release 0.7 opens its write-back log only when it has heard of all masters
		return writeErrorf(src.GetPath(), syscall.EIO, "cannot write %s through to the under file system yet: start all masters, or upgrade the leader", src.GetPath())
	}
	return s.receiveUpload(ctx, stream, src)
}

// receiveUpload fills the upload that the masters have begun, and tells them of it. They refuse if the file is gone by now.
func (s *blockService) receiveUpload(ctx context.Context, stream writeStream, src *source) error {
	f, err := openUpload(memory.WithPool(ctx, s.uploads.memory), src)
	if err == nil {
		err = s.copyStream(ctx, stream, f)
		f.abort()
	}
	if err != nil { // now, rather than when the file is removed; if this fails, the leader does it then
		_ = ufs.CancelUpload(s.ctx, src.UFS(), ufs.Draft{Name: src.GetName()}, src.GetUpload())
		return err
	}
	err = s.masters.Persisted(ctx, &clusterpb.PersistedRequest{FileId: src.GetFileId(), Upload: src.GetUpload(), Receipt: f.receipt, Length: f.length})
	switch {
	case errnoOf(err) == syscall.ESTALE:
		if _, is := ufs.ParsePart(src.GetUpload()); is { // the leader may have canceled it before its file was there
			_ = ufs.CancelUpload(s.ctx, src.UFS(), ufs.Draft{}, src.GetUpload()) // or a sweep does
		}
		return errReplaced(src)
	case err != nil:
		return writeErrorf(src.GetPath(), syscall.ETIMEDOUT, "cannot tell the masters that %s is written: %v", src.GetPath(), err)
	}
	return nil
}

func errReplaced(src *source) error {
	return writeErrorf(src.GetPath(), syscall.ESTALE, "%s was removed, or replaced, while it was written", src.GetPath())
}

// fileFailed turns an error of an under file system into a message for the client that writes. If the under file system
// cannot be reached, that is an I/O error, not an error of this worker.
func fileFailed(src *source, err error) error {
	errno := errnoOf(err)
	switch errno {
	case syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.ENOTDIR, syscall.ENOSPC, syscall.EDQUOT, syscall.ENAMETOOLONG:
	default:
		errno = syscall.EIO
	}
	return writeErrorf(src.GetPath(), errno, "cannot write %s to the under file system: %v", src.GetPath(), err)
}

// destination returns where a file that a client writes through is stored.
func (s *sources) destination(ctx context.Context, mount int64, place string) (*source, error) {
	reply, err := s.masters.BeginUpload(ctx, mount, place)
	if err != nil {
		return nil, unknownPlace(place, err)
	}
	m, err := s.mount(reply)
	if err != nil {
		return nil, fileFailed(&source{FileSource: reply}, err)
	}
	return &source{FileSource: reply, mounted: m}, nil
}

// unknownPlace returns the error for a client when the masters do not say where to store a file.
func unknownPlace(place string, err error) error {
	switch errnoOf(err) {
	case syscall.EPERM, syscall.ENOENT, syscall.EINVAL, syscall.EROFS, syscall.ENAMETOOLONG, syscall.EACCES, syscall.ENOTDIR, syscall.EEXIST, syscall.ENOSPC,
		syscall.EDQUOT, syscall.EIO, syscall.EBUSY, syscall.ESTALE:
		return err
	}
	return writeErrorf(place, syscall.ETIMEDOUT, "cannot ask the masters where to write %s: %v", place, err)
}

// masters answers where files are stored. A client of the cluster implements it.
type masters interface {
	Source(ctx context.Context, file int64) (*clusterpb.FileSource, error)
	BeginUpload(ctx context.Context, mount int64, place string) (*clusterpb.FileSource, error)
}

// errSuperseded ends a stream whose block another stream started again.
var errSuperseded = errors.New("another stream started the block again")

// openWrites lists the files that are being written or persisted on this worker, and the stream that writes each block. A
// client that lost its stream may start the block again before the worker notices that the first stream is dead.
type openWrites struct {
	mu struct {
		sync.Mutex
		blocks map[int64]*openWrite
		files  map[int64]int // streams
	}
}

// openWrite is one stream that writes a block.
type openWrite struct {
	context.Context // ends when another stream starts the block again
	end             context.CancelCauseFunc
	committing      sync.Mutex // held while the block is committed
}

func newOpenWrites() *openWrites {
	w := &openWrites{}
	w.mu.blocks = make(map[int64]*openWrite)
	w.mu.files = make(map[int64]int)
	return w
}

// start makes a stream the one that writes a block. An earlier stream for the block is cancelled; if it is committing, it
// finishes first. The caller calls done.
func (w *openWrites) start(ctx context.Context, block, file int64) (turn *openWrite, done func()) {
	turn = &openWrite{}
	turn.Context, turn.end = context.WithCancelCause(ctx)
	w.mu.Lock()
	before := w.mu.blocks[block]
	w.mu.blocks[block] = turn
	w.mu.Unlock()
	if before != nil {
		before.committing.Lock()
		before.end(errSuperseded)
		before.committing.Unlock()
	}
	fileDone := w.add(file)
	return turn, func() {
		fileDone()
		turn.end(nil)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.mu.blocks[block] == turn {
			delete(w.mu.blocks, block)
		}
	}
}

// commit runs do, which commits the block, unless the stream was cancelled.
func (t *openWrite) commit(do func() error) error {
	t.committing.Lock()
	defer t.committing.Unlock()
	if t.Err() != nil {
		return context.Cause(t)
	}
	return do()
}

// add notes that a file is being written, until done is called.
func (w *openWrites) add(file int64) (done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.files[file]++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.mu.files[file]--; w.mu.files[file] == 0 {
			delete(w.mu.files, file)
		}
	}
}

// files lists the files that are being written.
func (w *openWrites) files() []int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Sorted(maps.Keys(w.mu.files))
}

// writtenBlocks lists the cached blocks that clients wrote. Each is a cached file of its own, under the block's id, because a
// file's length is unknown while it is written and its blocks are on several workers. Data that was fetched from an under
// file system is cached by file. The list may still hold blocks that were evicted.
type writtenBlocks struct {
	mu struct {
		sync.Mutex
		blocks map[int64][]int64 // by file
	}
}

// newWrittenBlocks finds the written blocks in a cache.
func newWrittenBlocks(cache *blockcache.Cache) *writtenBlocks {
	w := &writtenBlocks{}
	w.mu.blocks = make(map[int64][]int64)
	w.find(cache)
	return w
}

func (w *writtenBlocks) find(cache *blockcache.Cache) {
	for b := range cache.Blocks() {
		if isBlock(b.FileID) {
			w.add(b.FileID)
		}
	}
}

// isBlock reports whether the id of a cached file is a block id.
func isBlock(id int64) bool { return wire.BlockIndex(id) != wire.BlockMask }

func (w *writtenBlocks) add(block int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	file := wire.FileID(block)
	if !slices.Contains(w.mu.blocks[file], block) {
		w.mu.blocks[file] = append(w.mu.blocks[file], block)
	}
}

// of lists the written blocks of a file.
func (w *writtenBlocks) of(file int64) []int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.mu.blocks[file])
}

func (w *writtenBlocks) forget(block int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	file := wire.FileID(block)
	left := slices.DeleteFunc(w.mu.blocks[file], func(b int64) bool { return b == block })
	if len(left) == 0 {
		delete(w.mu.blocks, file)
		return
	}
	w.mu.blocks[file] = left
}

// dropFile drops all cached data of a file.
func (w *Worker) dropFile(id int64) {
	w.cache.Drop(id)
	for _, block := range w.writtenBlocks.of(id) {
		w.cache.Drop(block)
		w.writtenBlocks.forget(block)
	}
}

// dropBlock drops a block, even if it is the only copy.
func (w *Worker) dropBlock(block int64) {
	w.cache.DropBlock(wire.FileID(block), wire.BlockIndex(block))
	w.cache.Drop(block)
	w.writtenBlocks.forget(block)
}
