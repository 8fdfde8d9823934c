package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/extent"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// blockService is GooseFS's service about blocks. What is not built answers UNIMPLEMENTED by name.
type blockService struct {
	pb.UnimplementedBlockWorkerServer
	*Worker
}

// span is a range of a file that a call is about.
type span struct {
	*file
	off, n int64 // in the file
}

// span finds the part of a range that lies in its block, and opens the file that it is in. n < 0 is all from off on.
func (w *Worker) span(ctx context.Context, block, off, n int64, keep bool) (span, error) {
	if off < 0 {
		return span{}, invalid(block)
	}
	x, err := w.fills.open(ctx, block, keep)
	if err != nil {
		return span{}, err
	}
	index, size := wire.BlockIndex(block), x.Info.BlockSize
	if index > 0 && index > (x.Info.Length-1)/size {
		x.Cached.Release()
		return span{}, outside(block)
	}
	off, n = within(min(size, x.Info.Length-index*size), off, n)
	if n > 0 && !wire.IsNear(ctx) && x.src != nil && !x.src.GetPersisted() && len(x.src.GetContent()) == 0 && !x.src.patched() {
		x.Cached.Release()
		return span{}, notHere(x.src, index)
	}
	return span{x, index*size + off, n}, nil
}

// within is the part of a range that lies in the first length bytes. n < 0 is all from off on.
func within(length, off, n int64) (int64, int64) {
	off = min(off, length)
	if n < 0 {
		return off, length - off
	}
	return off, min(n, length-off)
}

func invalid(block int64) error {
	return &fs.PathError{Op: "read", Path: "block " + fmt.Sprint(block), Err: syscall.EINVAL}
}

func outside(block int64) error {
	return &fs.PathError{Op: "read", Path: "block " + fmt.Sprint(block), Err: syscall.ERANGE}
}

type readStream = grpc.BidiStreamingServer[pb.ReadRequest, pb.ReadResponse]

// ReadBlock sends the bytes asked for, as far as the block has them, or an error: official clients ask for more than the
// last block of a file has, and take the end of the stream for its end. The client's acknowledgements are not waited for: the
// stream's own flow control holds back what it does not take. A client may go away once it has what it wanted.
func (s *blockService) ReadBlock(stream readStream) error {
	req, err := stream.Recv()
	if err == io.EOF {
		return invalid(0)
	}
	if err != nil {
		return err
	}
	if req.GetLength() < 0 || req.GetOffset() < 0 {
		return invalid(req.GetBlockId())
	}
	if err := stream.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	go discard(stream)
	ctx := stream.Context()
	if err = s.serve(ctx, stream, req); ctx.Err() != nil {
		return nil // nobody is left to be told
	}
	return err
}

// serve sends what a client wrote, as far as that is here, and the rest as it comes from where the file is: its under file
// system or, if it is not there, another worker.
func (s *blockService) serve(ctx context.Context, stream readStream, req *pb.ReadRequest) error {
	if wire.IsOnlyHeld(ctx) {
		return s.sendHeld(stream, req)
	}
	off, n := req.GetOffset(), req.GetLength()
	sent, all, err := s.sendWritten(stream, req)
	s.hot.add(wire.FileID(req.GetBlockId()), sent, time.Now())
	if err != nil || all {
		return err
	}
	at, err := s.span(ctx, req.GetBlockId(), off+sent, n-sent, !req.GetOpenUfsBlockOptions().GetNoCache())
	if missing, ok := errors.AsType[*missingBlock](err); ok {
		return s.relay(stream, req, missing, sent)
	}
	if err != nil {
		return err
	}
	defer at.Cached.Release()
	if wire.Relayed(ctx) { // another worker takes this one for the owner
		at.Cached.Own(at.off, at.n)
	}
	if wire.IsNear(ctx) {
		if err := s.fills.allowNear(ctx, at.file, blockcache.Range{Off: at.off, Len: at.n}); err != nil {
			return err
		}
	}
	s.hot.add(at.Info.ID, at.n, time.Now())
	return s.send(stream, req, at)
}

// sendWritten sends what there is of a block that a client wrote, up to the first byte that is missing. all says that none
// is.
func (s *blockService) sendWritten(stream readStream, req *pb.ReadRequest) (sent int64, all bool, err error) {
	if !isBlock(req.GetBlockId()) {
		return 0, false, nil
	}
	x := s.fills.openCached(req.GetBlockId())
	if x == nil {
		return 0, false, nil
	}
	defer x.Cached.Release()
	for off, n := within(x.Info.Length, req.GetOffset(), req.GetLength()); sent < n && err == nil; {
		err = s.sendSome(stream, req, span{x, off + sent, n - sent}, func(n, _ int64) {
			s.counts.fromCache.Add(n)
			s.counts.sent.Add(n)
			sent += n
		})
	}
	if errors.Is(err, errNotHeld) {
		return sent, false, nil
	}
	return sent, true, err
}

// discard takes acknowledgements off a stream, until it ends.
func discard[Request, Reply any](stream grpc.BidiStreamingServer[Request, Reply]) {
	for {
		if _, err := stream.Recv(); err != nil {
			return
		}
	}
}

// demandRanges is how many ranges of one long request are fetched at once.
const demandRanges = 4

// send sends a span. A client that has not called it exact may stop early, so no more is fetched ahead of it than it has taken.
func (s *blockService) send(stream readStream, req *pb.ReadRequest, at span) error {
	ctx, exact := stream.Context(), req.GetPositionShort()
	if req.GetPrefetchWindow() > 0 && !exact && req.GetLength() <= rangeReady {
		s.fills.readAhead(ctx, at.file, at.off+at.n, at.n)
	}
	var sent, next int64
	var missed extent.Spans // not cached when the call came to them
	for size := s.options.FillRange; at.n > 0; {
		if sent >= next && at.Store && !s.fills.Refusing() {
			n := demandRanges * size
			if !exact {
				n = min(n, sent+size)
			}
			if n = min(n, at.n); n < at.n {
				n -= (at.off + n) % size
			}
			gaps := at.Cached.Missing(at.off, n)
			for _, g := range gaps {
				missed = missed.Add(g.Off, g.Off+g.Len)
			}
			if len(gaps) > 0 {
				done, err := s.fills.Start(ctx, &at.File, at.off, n)
				defer done()
				if err != nil {
					return err
				}
			}
			next = sent + size/2
		}
		err := s.sendSome(stream, req, at, func(n, hits int64) {
			s.counts.fromCache.Add(min(hits, n-missed.Within(at.off, at.off+n).Bytes()))
			if !wire.Relayed(ctx) { // a near copy counts where it is read
				s.counts.sent.Add(n)
			}
			sent, at.off, at.n = sent+n, at.off+n, at.n-n
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendSome sends the first bytes of a span, by sendfile if it can. It calls count before the client has them.
func (s *blockService) sendSome(stream readStream, req *pb.ReadRequest, at span, count func(n, hits int64)) error {
	if lane.TakesFiles(stream.Context()) {
		heartbeat := startHeartbeat(stream, at.Cached.DiskBusy())
		file, sums := at.Cached.Resident(at.off, min(at.n, wire.MaxFrame))
		if heartbeat.stop(); file != nil {
			defer file.Close()
			n := int64(len(sums)) * chunk
			count(n, n-s.fills.Consume(at.Info.ID, at.off, n))
			return stream.SendMsg(lane.FileRange{File: file, Off: at.off, Sums: sums})
		}
		if p, release := s.buffers.Get(int(min(at.n, wire.MaxFrame))); p != nil {
			defer release() // a lane has sent the bytes when SendMsg returns
			return s.sendCopy(stream, req, at, &p, mem.NopBufferPool{}, count)
		}
	}
	buf, pool := s.frames.Lend(at.n)
	return s.sendCopy(stream, req, at, buf, pool, count)
}

func (s *blockService) sendCopy(stream readStream, req *pb.ReadRequest, at span, buf *[]byte, pool mem.BufferPool, count func(n, hits int64)) error {
	heartbeat := startHeartbeat(stream, at.Cached.DiskBusy())
	n, hits, err := s.fills.Read(stream.Context(), &at.File, *buf, at.off, at.off+at.n, heartbeat.send)
	heartbeat.stop()
	if n == 0 || err != nil {
		pool.Put(buf)
		return at.explain(cmp.Or(err, io.ErrNoProgress))
	}
	*buf = (*buf)[:n]
	count(int64(n), hits)
	return sendFrames(stream, mem.NewBuffer(buf, pool), req.GetChunkSize())
}

// sendFrames sends data in messages of what the client takes at once, and gives up its reference. A stream takes the next
// message when but some KiB of the one before are not on their way: it holds two buffers at most.
func sendFrames(stream readStream, data mem.Buffer, size int64) error {
	defer data.Free()
	if size <= 0 {
		size = wire.MaxFrame
	}
	for off := 0; off < data.Len(); {
		end := off + int(min(int64(data.Len()-off), size))
		if err := stream.SendMsg(lane.Chunk{In: lane.ReadResponse, Data: data.Slice(off, end)}); err != nil {
			return err
		}
		off = end
	}
	return nil
}

// errNotHeld is what a worker is told that was sent here for bytes that are gone by now.
var errNotHeld = &fs.PathError{Op: "read", Path: "a near copy", Err: syscall.ENODATA}

// sendHeld sends another worker what this one has, or is getting, of a file that a third one owns.
func (s *blockService) sendHeld(stream readStream, req *pb.ReadRequest) error {
	x := s.fills.openCached(wire.FileID(req.GetBlockId()))
	if x == nil {
		return errNotHeld
	}
	defer x.Cached.Release()
	start := wire.BlockIndex(req.GetBlockId()) * x.Info.BlockSize
	off, n := within(min(x.Info.BlockSize, x.Info.Length-start), req.GetOffset(), req.GetLength())
	if off < 0 || n <= 0 {
		return outside(req.GetBlockId())
	}
	return s.send(stream, req, span{x, start + off, n})
}

const (
	relaysAtOnce = 32               // each may hold what the other worker sent and the client does not take: 16 MiB at most
	relayTurn    = 30 * time.Second // how long one waits for its turn; a client waits for minutes
)

// missingBlock is the error for a block that is neither on this worker nor in the under file system. Another worker may
// have it.
type missingBlock struct {
	*readError
	src   *source
	index int64 // of the block
}

func notHere(src *source, index int64) error {
	err := readErrorf(src.GetPath(), syscall.ENODATA, "block %d of %s is not on this worker, and the file is not in the under file system: no known worker has it. "+
		"Its copy is damaged, or its worker is away", index, src.GetPath())
	return &missingBlock{err.(*readError), src, index}
}

// relay forwards a read to a worker that has the block. Official clients ask only the worker that they compute or that the
// masters named earlier. Nothing is cached here. A forwarded read is not forwarded again.
func (s *blockService) relay(stream readStream, req *pb.ReadRequest, missing *missingBlock, sent int64) error {
	ctx := stream.Context()
	if wire.Relayed(ctx) {
		return missing
	}
	turn, cancel := context.WithTimeout(ctx, relayTurn)
	defer cancel()
	if s.relays.Acquire(turn, 1) != nil {
		return readErrorf(missing.src.GetPath(), syscall.ENODATA, "block %d of %s is on another worker, and this worker is already forwarding %d reads", missing.index, missing.src.GetPath(), relaysAtOnce)
	}
	defer s.relays.Release(1)
	where, err := s.masters.BlockLocations(ctx, req.GetBlockId())
	if err != nil {
		s.log.Debug("cannot ask the master which workers have a block", "path", missing.src.GetPath(), "block", missing.index, "err", err)
		return missing
	}
	whole := min(missing.src.GetBlockSize(), missing.src.GetLength()-missing.index*missing.src.GetBlockSize())
	off, n := within(whole, req.GetOffset(), req.GetLength())
	var failed error
	for _, holder := range where.GetHolders() {
		if !holder.GetLive() || holder.GetWorkerId() == s.ID() || holder.GetBytes() != whole {
			continue
		}
		got, err := s.relayFrom(stream, req, holder, off+sent, n-sent)
		if sent += got; err == nil || ctx.Err() != nil {
			return err
		}
		s.log.Debug("cannot forward a read to another worker", "path", missing.src.GetPath(), "block", missing.index, "worker", addressOf(holder), "err", err)
		failed = fmt.Errorf("worker %s has it but cannot send it: %w", addressOf(holder), err)
	}
	return missing.explain(where, failed)
}

// relayFrom reads the given range of the block from another worker. The block has all of it.
func (s *blockService) relayFrom(stream readStream, req *pb.ReadRequest, holder *clusterpb.BlockHolder, off, length int64) (n int64, err error) {
	ask := &pb.ReadRequest{
		BlockId: req.BlockId, Offset: &off, Length: &length,
		ChunkSize: proto.Int64(wire.MaxFrame), PositionShort: req.PositionShort, PrefetchWindow: req.PrefetchWindow,
	}
	from := client.Location{WorkerID: holder.GetWorkerId(), Host: holder.GetHost(), Port: int(holder.GetRpcPort())}
	err = s.masters.ForwardRead(stream.Context(), from, ask, func(data mem.Buffer) error {
		size := int64(data.Len())
		if err := sendFrames(stream, data, req.GetChunkSize()); err != nil {
			return err
		}
		n += size
		return nil
	})
	return n, err
}

func addressOf(h *clusterpb.BlockHolder) string {
	return wire.HostPort(h.GetHost(), int(h.GetRpcPort()))
}

// explain returns the error for a reader when no other worker could help. A lost block is a permanent error; the others may
// go away.
func (a *missingBlock) explain(where *clusterpb.BlockWhereabouts, failed error) error {
	block, gone := fmt.Sprintf("block %d of %s", a.index, a.src.GetPath()), ""
	for _, h := range where.GetHolders() {
		if !h.GetLive() {
			gone = fmt.Sprintf("%s was last heard of %v ago", addressOf(h), (time.Duration(h.GetLastContactMs()) * time.Millisecond).Round(time.Second))
			break
		}
	}
	const only = "the file is not in the under file system"
	path := a.src.GetPath()
	switch {
	case where.GetLost() && gone != "":
		return readErrorf(path, syscall.EIO, "%s is lost: its worker %s, and %s", block, gone, only)
	case where.GetLost():
		return readErrorf(path, syscall.EIO, "%s is lost: no worker has it, and %s", block, only)
	case failed != nil:
		return readErrorf(path, syscall.ENODATA, "%s cannot be read: %v", block, failed)
	case gone != "":
		return readErrorf(path, syscall.ENODATA, "%s cannot be read now: its worker %s, and %s", block, gone, only)
	}
	return a
}
