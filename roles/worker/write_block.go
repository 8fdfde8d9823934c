package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"sync/atomic"
	"syscall"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

type writeStream = grpc.BidiStreamingServer[pb.WriteRequest, pb.WriteResponse]

// sink is where the bytes of a stream go.
type sink interface {
	io.Writer
	// commit makes what was written be there for others: whole, or not at all.
	commit(context.Context) error
	// abort forgets what was written. After the end it does nothing.
	abort()
}

// WriteBlock takes the bytes of one block of a file that is being written, for the cache, or of a whole file for its under
// file system. It answers each flush, once all before it is written, and nothing else; when the client has closed its
// side, it answers that the bytes are there. A client that goes away leaves nothing behind.
func (s *blockService) WriteBlock(stream writeStream) error {
	req, err := stream.Recv()
	if err == io.EOF {
		return notCommand()
	}
	if err != nil {
		return err
	}
	if req.GetCommand() == nil {
		return notCommand()
	}
	if req.GetCommand().GetType() == pb.RequestType_GOOSEFS_BLOCK && s.cache.WritesHang() {
		return wire.DiskHung() // before the header, so that the client has sent no bytes
	}
	if err := stream.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	ctx := stream.Context()
	err = s.receive(ctx, stream, req.GetCommand())
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && s.ctx.Err() != nil:
		return errStopping
	}
	return err
}

func notCommand() error {
	return &fs.PathError{Op: "write", Path: "a stream whose first message is not a command", Err: syscall.EINVAL}
}

// receive opens what the command names and receives its bytes.
func (s *blockService) receive(ctx context.Context, stream writeStream, c *pb.WriteRequestCommand) error {
	if c.GetFlush() || c.GetOffset() != 0 {
		return &fs.PathError{Op: "write", Path: fmt.Sprint("block ", c.GetId()), Err: syscall.EINVAL}
	}
	switch c.GetType() {
	case pb.RequestType_GOOSEFS_BLOCK:
		return s.writeBlock(ctx, c.GetId(), c.GetSpaceToReserve(), nil, func(ctx context.Context, to sink) error { return s.copyStream(ctx, stream, to) })
	case pb.RequestType_UFS_FILE:
		return s.receiveFile(ctx, stream, c.GetCreateUfsFileOptions())
	}
	return &fs.PathError{Op: "write", Path: c.GetType().String(), Err: syscall.ENOTSUP}
}

// writeToCache is [Worker.writeBlock] without the watch of the disk. It stores its writer in opened. If another stream is writing the
// same block, this one replaces it.
func (w *Worker) writeToCache(ctx context.Context, block, about int64, adopt *os.File, opened *atomic.Pointer[blockcache.Writer], fill func(context.Context, sink) error) error {
	file := wire.FileID(block)
	if block <= 0 || block == file {
		return &fs.PathError{Op: "write", Path: fmt.Sprint("block ", block), Err: syscall.EINVAL}
	}
	src, err := w.sources.of(ctx, file)
	if err != nil {
		return err
	}
	if !src.GetWriting() {
		return writeErrorf(src.GetPath(), syscall.EEXIST, "%s is complete: its block %d cannot be written", src.GetPath(), wire.BlockIndex(block))
	}
	if ctx.Err() != nil {
		return ctx.Err() // who comes after this one must not be taken over by it
	}
	turn, leave := w.openWrites.start(ctx, block, file)
	defer leave()
	if w.cache.CachedBytes(block) > 0 {
		return blockFailed(src, block, syscall.EEXIST)
	}
	var to *blockcache.Writer
	about = min(max(about, 0), src.GetBlockSize())
	err = w.withRoom(turn, about, func() (err error) {
		to, err = w.createBlock(ctx, src, block, about, adopt)
		return err
	})
	if err != nil {
		return blockFailed(src, block, err)
	}
	opened.Store(to)
	b := &blockSink{Writer: to, worker: w, src: src, block: block, turn: turn}
	defer b.abort()
	err = fill(turn, b)
	if errors.Is(err, errSuperseded) {
		err = blockFailed(src, block, err)
	}
	return err
}

// blockSink writes a block to the cache.
type blockSink struct {
	*blockcache.Writer
	worker *Worker
	src    *source
	block  int64
	turn   *openWrite
}

func (b *blockSink) Write(p []byte) (int, error) {
	if b.Len()+int64(len(p)) > b.src.GetBlockSize() {
		return 0, writeErrorf(b.src.GetPath(), syscall.EINVAL, "block %d of %s is longer than %d bytes", wire.BlockIndex(b.block), b.src.GetPath(), b.src.GetBlockSize())
	}
	var n int
	err := b.worker.withRoom(b.turn, int64(len(p)), func() (err error) {
		n, err = b.Writer.Write(p)
		return err
	})
	if err != nil {
		err = blockFailed(b.src, b.block, err)
	}
	b.worker.counts.written.Add(int64(n))
	return n, err
}

// commit makes the block readable and reports it to the masters, so that they send readers here.
func (b *blockSink) commit(ctx context.Context) error {
	if b.Len() == 0 {
		return nil // a client that changed its mind
	}
	err := b.turn.commit(func() error {
		b.worker.writtenBlocks.add(b.block) // before it can be dropped
		err := b.Commit()
		if err == nil {
			b.worker.writtenBlocks.add(b.block) // it was evicted once, and that was told just now
		}
		return err
	})
	if err != nil {
		return blockFailed(b.src, b.block, err)
	}
	if wire.IsSpareCopy(ctx) {
		b.worker.cache.MarkSpare(b.block)
	}
	b.worker.reports.flush(ctx)
	return nil
}

func (b *blockSink) abort() { b.Abort() }

// blockFailed turns an error of the cache into a message for the client that writes the block.
func blockFailed(src *source, block int64, err error) error {
	index, path := wire.BlockIndex(block), src.GetPath()
	switch errno := errnoOf(err); {
	case errors.Is(err, blockcache.ErrNoDisk):
		return writeErrorf(path, syscall.ENOSPC, "the worker has no disk in service for block %d of %s, which is not persisted yet: "+
			"see its log, and give it a tier on a disk or a goosefs.worker.spool.folder that it can write", index, path)
	case errno == syscall.ENOSPC:
		return writeErrorf(path, errno, "no room in the worker's cache for block %d of %s: all cached data is in use or is the only copy; "+
			"persist or remove files, increase its quota, or write CACHE_THROUGH or THROUGH", index, path)
	case errno == syscall.EEXIST:
		return writeErrorf(path, errno, "block %d of %s already exists", index, path)
	case errors.Is(err, errSuperseded):
		return writeErrorf(path, syscall.EAGAIN, "another client started to write block %d of %s again", index, path)
	default:
		return writeErrorf(path, syscall.EIO, "cannot write block %d of %s: %v", index, path, err)
	}
}

// copyStream writes the bytes of a stream to a sink, and commits them when the client closes its side.
func (s *blockService) copyStream(ctx context.Context, stream writeStream, to sink) error {
	var written int64
	req := writeFrame{pool: s.frames.BufferPool}
	defer req.free()
	for {
		req.free()
		err := stream.RecvMsg(&req)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == io.EOF:
			return to.commit(ctx)
		case err != nil:
			return err
		}
		if req.command != nil {
			if !req.command.GetFlush() {
				return &fs.PathError{Op: "write", Path: "a second command in a stream", Err: syscall.EINVAL}
			}
			if err := stream.Send(&pb.WriteResponse{Offset: &written}); err != nil {
				return err
			}
			continue
		}
		if int64(len(req.data)) > math.MaxInt64-written {
			return &fs.PathError{Op: "write", Path: "a stream that is too long", Err: syscall.EFBIG}
		}
		if _, err := to.Write(req.data); err != nil {
			return err
		}
		written += int64(len(req.data))
	}
}

func writeErrorf(path string, errno syscall.Errno, format string, args ...any) error {
	return &readError{text: fmt.Sprintf(format, args...), at: &fs.PathError{Op: "write", Path: path, Err: errno}}
}
