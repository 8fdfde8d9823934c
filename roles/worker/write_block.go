package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net"
	"os"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"
	"goosefs/roles/daemon/metrics"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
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
		return s.writeBlock(ctx, c.GetId(), c.GetSpaceToReserve(), nil, func(ctx context.Context, to *blockSink) error { return s.copyStream(ctx, stream, to) })
	case pb.RequestType_UFS_FILE:
		return s.receiveFile(ctx, stream, c.GetCreateUfsFileOptions())
	}
	return &fs.PathError{Op: "write", Path: c.GetType().String(), Err: syscall.ENOTSUP}
}

// writeToCache is [Worker.writeBlock] without the watch of the disk. It stores its writer in opened. If another stream is writing the
// same block, this one replaces it.
func (w *Worker) writeToCache(ctx context.Context, block, about int64, adopt *os.File, opened *atomic.Pointer[blockcache.Writer], fill func(context.Context, *blockSink) error) error {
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

func (b *blockSink) Write(p []byte) (n int, err error) {
	err = b.add(int64(len(p)), func() (err error) {
		n, err = b.Writer.Write(p)
		return err
	})
	return n, err
}

// take is [blockcache.Writer.Take].
func (b *blockSink) take(from *io.SectionReader, sums []uint32) error {
	return b.add(from.Size(), func() error { return b.Take(from, sums) })
}

// add has write add n bytes to the block.
func (b *blockSink) add(n int64, write func() error) error {
	if n < 0 || n > b.src.GetBlockSize()-b.Len() {
		return writeErrorf(b.src.GetPath(), syscall.EINVAL, "block %d of %s is longer than %d bytes", wire.BlockIndex(b.block), b.src.GetPath(), b.src.GetBlockSize())
	}
	if err := b.worker.withRoom(b.turn, n, write); err != nil {
		return blockFailed(b.src, b.block, err)
	}
	b.worker.counts.written.Add(n)
	return nil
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

// writeFrame is a [pb.WriteRequest] as the codec of a worker receives it: its data has a buffer of the pool, which free gives back.
type writeFrame struct {
	pool    mem.BufferPool
	command *pb.WriteRequestCommand
	data    []byte
	buf     *[]byte
}

func (f *writeFrame) free() {
	if f.buf != nil {
		f.pool.Put(f.buf)
	}
	f.command, f.data, f.buf = nil, nil, nil
}

// Decode implements [lane.Decoder].
func (f *writeFrame) Decode(message mem.BufferSlice) error {
	r := message.Reader()
	defer r.Close()
	if lane.SkipToData(r, lane.WriteRequest) {
		f.buf = f.pool.Get(r.Remaining())
		f.data = *f.buf
		_, err := io.ReadFull(r, f.data)
		return err
	}
	var req pb.WriteRequest // a command, an empty chunk, or one from a later version
	if err := proto.Unmarshal(message.Materialize(), &req); err != nil {
		return err
	}
	f.command, f.data = req.GetCommand(), req.GetChunk().GetData()
	return nil
}

// storeBlock is WriteBlock for a client on this host that lends the file which has the bytes.
func (w *Worker) storeBlock(conn *net.UnixConn, req *clusterpb.StoreBlock, from *os.File) error {
	if st, err := from.Stat(); err != nil || !st.Mode().IsRegular() || req.GetWorkerId() != w.ID() {
		return fmt.Errorf("block %d came without a regular file, or is for another worker", req.GetBlockId())
	}
	if !w.activeWrites.begin() {
		return errStopping
	}
	defer w.activeWrites.end()
	var adopt *os.File
	if req.GetImmutable() && req.GetOffset() == 0 {
		adopt = from
	}
	return w.writeBlock(w.ctx, req.GetBlockId(), req.GetLength(), adopt, func(ctx context.Context, to *blockSink) error {
		if err := to.take(io.NewSectionReader(from, req.GetOffset(), req.GetLength()), req.GetChunkChecksums()); err != nil {
			return err
		}
		if wire.HungUp(conn) {
			return errors.New("the client stopped waiting, and may have changed the bytes")
		}
		return to.commit(ctx)
	})
}

// Spool is the folder for unpersisted bytes of a worker whose tiers are all in memory. Its path is empty if there is to be none.
func Spool(c *conf.Conf) blockcache.Dir {
	return blockcache.Dir{Path: c.String("goosefs.worker.spool.folder"), Quota: c.Bytes("goosefs.worker.spool.quota")}
}

// createBlock begins a block that a client writes. It goes to a disk, unless the store gets the same bytes or is never to get them.
func (w *Worker) createBlock(ctx context.Context, src *source, block, about int64, adopt *os.File) (*blockcache.Writer, error) {
	if src.GetThrough() || wire.IsCacheOnly(ctx) {
		return w.cache.Create(block, about, !src.GetThrough())
	}
	if adopt != nil {
		return w.cache.Adopt(block, about, adopt)
	}
	return w.cache.CreateDurable(block, about)
}

func (w *Worker) spoolMetrics(p *metrics.Page) {
	u, open := w.cache.SpoolUsage()
	if !open {
		return
	}
	failed := 0.0
	if u.Failed != nil {
		failed = 1
	}
	p.Gauge("goosefs_spool_capacity_bytes", "Bytes that the spool may hold. A worker has one if all its tiers are in memory.", float64(u.Quota))
	p.Gauge("goosefs_spool_used_bytes", "Bytes in the spool, which are not persisted yet.", float64(u.Used))
	p.Gauge("goosefs_spool_failed", "1 if the spool is out of service.", failed)
}

// roomPatience is how long a write waits for room at one place. S3 clients give up after a minute of silence.
const roomPatience = 25 * time.Second

// withRoom calls write, and again while the cache is full and room may come, if the writer has asked for that: see [wire.WaitForRoom].
// Meanwhile the stream is not read, which slows the writer down.
func (w *Worker) withRoom(ctx context.Context, needed int64, write func() error) error {
	full := func(err error) bool { return errnoOf(err) == syscall.ENOSPC && !errors.Is(err, blockcache.ErrNoDisk) }
	err := write()
	if !full(err) || !wire.WaitsForRoom(ctx) {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, roomPatience)
	defer cancel()
	var short wire.RoomShortage
	for full(err) && short.Await(waiting, w.masters, needed, false) {
		err = write()
	}
	return err
}

// unlessHung runs work that may wait for a disk, in a goroutine of its own. It stops waiting when a disk begins to hang and concerned
// reports true. The work goes on when the disk recovers.
func (w *Worker) unlessHung(concerned func() bool, work func() error) error {
	hang, done := w.cache.NextHang(), make(chan error, 1)
	w.wg.Go(func() {
		defer func() {
			if p := recover(); p != nil { // as for the handler of a call
				w.log.Error("panic in work on the cache", "panic", p, "stack", string(debug.Stack()))
				done <- fmt.Errorf("internal error: %v", p)
			}
		}()
		done <- work()
	})
	for {
		select {
		case err := <-done:
			return err
		case <-hang:
			hang = w.cache.NextHang()
			if concerned() {
				return wire.DiskHung()
			}
		}
	}
}

// writeBlock has fill write and commit a block of about this length. It fails with [wire.DiskHung] if the block's disk hangs, so that the
// client writes it to another worker. A write that was given up so commits nothing that it has not begun to commit.
// adopt is nil, or the immutable file from which fill reads the block.
func (w *Worker) writeBlock(ctx context.Context, block, about int64, adopt *os.File, fill func(context.Context, *blockSink) error) error {
	if w.cache.WritesHang() {
		return wire.DiskHung()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var to atomic.Pointer[blockcache.Writer]
	concerned := func() bool { return to.Load() == nil || to.Load().Hangs() }
	return w.unlessHung(concerned, func() error { return w.writeToCache(ctx, block, about, adopt, &to, fill) })
}

// release obeys the orders that free space, without letting a hung disk hold up later orders.
func (w *Worker) release(files, blocks, persisted []int64) {
	if len(files)+len(blocks)+len(persisted) == 0 {
		return
	}
	_ = w.unlessHung(func() bool { return true }, func() error {
		if len(files) > 0 {
			w.retained.forget(files...)
			w.fills.Forget(files)
			for _, id := range files {
				w.dropFile(id)
			}
			w.sources.forget(files)
		}
		for _, block := range blocks {
			w.dropBlock(block)
		}
		for _, id := range persisted {
			for _, block := range w.writtenBlocks.of(id) {
				w.cache.LetGo(block)
			}
		}
		return nil
	})
}
