package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/blockcodec"
	"goosefs/internal/limits"
	"goosefs/wire"
	"goosefs/wire/pb"
	"goosefs/wire/ring"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// outStream is a stream of bytes to one worker: of a block, or of a file for its under file system.
type outStream struct {
	stream pb.BlockWorker_WriteBlockClient
	end    context.CancelFunc
	at     Location
	path   string
	block  int64
	sent   int64

	complete bool // the worker has answered for all

	buffers mem.BufferPool
}

// openBlock opens a stream for a block, to the worker that the block's id chooses; to the next if that is not reached. Where
// several workers are to hold it, it opens as many, besides those that have it.
func (w *Writer) openBlock(block int64, have copies) (copies, error) {
	n := w.leastCopies()
	if !w.kind.through() && w.most > 1 {
		n = max(n, min(w.most, hostsOf(w.fs.workers.list(w.ctx))))
	}
	if n > len(have) {
		to, err := w.openCopies(block, n-len(have), have.workers())
		if err != nil {
			return nil, err
		}
		have = append(have, to...)
	}
	return w.openSpares(block, have), nil
}

// DurableCopiesMin is that of the [Config], or its default.
func (f *FS) DurableCopiesMin() int { return f.cfg.DurableCopiesMin }

// leastCopies is on how many hosts each block is to be when the file is complete.
func (w *Writer) leastCopies() int {
	if w.kind == AsyncThrough {
		return w.fs.cfg.DurableCopiesMin
	}
	return 1
}

// openCopies opens streams for a block to n workers, on other hosts than those that have it.
func (w *Writer) openCopies(block int64, n int, have []Location) (copies, error) {
	return w.open(block, n, have, w.blockCommand(block))
}

// Expect says how long the file will be, so that workers keep no more room for it.
func (w *Writer) Expect(length int64) { w.expected = length }

// blockRoom is how many bytes a block may get.
func (w *Writer) blockRoom(block int64) int64 {
	if left := w.expected - wire.BlockIndex(block)*w.info.BlockSize; left > 0 {
		return min(left, w.info.BlockSize)
	}
	return w.info.BlockSize
}

func (w *Writer) blockCommand(block int64) *pb.WriteRequestCommand {
	return &pb.WriteRequestCommand{
		Type: pb.RequestType_GOOSEFS_BLOCK.Enum(), Id: &block, Offset: proto.Int64(0),
		SpaceToReserve: new(w.blockRoom(block)), AsyncWrite: proto.Bool(w.kind == AsyncThrough),
	}
}

// openFile opens a stream for the whole file to its under file system.
func (w *Writer) openFile() (*outStream, error) {
	to, err := w.open(w.info.ID, 1, nil, &pb.WriteRequestCommand{
		Type: pb.RequestType_UFS_FILE.Enum(), Id: proto.Int64(-1), Offset: proto.Int64(0), SpaceToReserve: proto.Int64(math.MaxInt64),
		CreateUfsFileOptions: &pb.CreateUfsFileOptions{
			UfsPath: &w.info.UFSPath, Owner: &w.info.Owner, Group: &w.info.Group, Mode: proto.Int32(int32(w.info.Mode)), MountId: &w.info.MountID,
		},
	})
	if err != nil {
		return nil, err
	}
	return to[0], nil
}

// hostsOf is how many hosts workers are on.
func hostsOf(workers []Location) int {
	hosts := make(map[string]bool)
	for _, at := range workers {
		hosts[at.Host] = true
	}
	return len(hosts)
}

// copiesFor is how long workers are looked for while too few can be reached, or none is known, as after a restart of the masters.
const copiesFor = 3 * time.Second

// open opens streams to n workers on as many hosts, on which none of others is, or to none. It waits while a worker refuses for a
// limit, but holds no stream meanwhile: two writers could each have what the other needs. So one that has the stream of a whole file does
// not wait, and goes on without the cache.
func (w *Writer) open(key int64, n int, others []Location, command *pb.WriteRequestCommand) (to copies, err error) {
	try := func() (err error) {
		to, err = w.tryOpen(key, n, others, command)
		return err
	}
	if w.file != nil {
		err = try()
	} else {
		err = limits.Wait(w.ctx, w.fs.cfg.Log, try)
	}
	return to, wire.FromStatus("write", w.info.Path, err)
}

// tryOpen is open without the wait.
func (w *Writer) tryOpen(key int64, n int, others []Location, command *pb.WriteRequestCommand) (copies, error) {
	f := w.fs
	var to copies
	hosts := make(map[string]bool)
	for _, at := range others {
		hosts[at.Host] = true
	}
	for began, patience := time.Now(), copiesFor; ; {
		var last error
		known := f.workers.list(w.ctx)
		for at := range f.workers.candidatesFor(w.ctx, byRank(known, key), 0) {
			if hosts[at.Host] || w.isFull(at) {
				continue
			}
			s, err := w.openAt(at, command)
			foreign, ended := f.checkWorkerRefusal(w.ctx, "write", w.info.Path, err)
			switch {
			case err == nil:
				s.block, hosts[at.Host] = key, true
				if to = append(to, s); len(to) == n {
					return to, nil
				}
			case w.ctx.Err() != nil:
				to.cancel()
				return nil, &fs.PathError{Op: "write", Path: w.info.Path, Err: w.ctx.Err()}
			case ended != nil:
				to.cancel()
				return nil, ended
			case !foreign && !wire.Unreached(err):
				to.cancel()
				return nil, err
			default:
				f.workers.markFailed(at)
				last = err
				if wire.IsDiskHung(err) && !w.kind.through() { // it may come back, and no other worker may be there
					patience = f.cfg.RetryFor
				}
			}
		}
		f.workers.expireList() // one may just have been started
		if len(to) == 0 && last == nil && len(known) > 0 || time.Since(began) > patience || w.ctx.Err() != nil {
			to.cancel()
			return nil, w.tooFew(len(to), n, last)
		}
		sleep(w.ctx, f.cfg.RetryPauseMax)
	}
}

// tooFew is the error when so many workers could be reached of those that are wanted. last is why another was not.
func (w *Writer) tooFew(found, wanted int, last error) error {
	text := noWorkerText("write", w.info.Path, last)
	if wanted > 1 {
		text = fmt.Sprintf("%s needs copies on %d workers on different hosts (goosefs.user.file.replication.durable), and only %d can be reached", w.info.Path, wanted, found)
	}
	return unreachable("write", w.info.Path, syscall.EIO, text)
}

// byRank orders workers for a key: each key has an order of its own, which changes little when workers come and go.
func byRank(workers []Location, key int64) []Location {
	ranked := slices.Clone(workers)
	slices.SortFunc(ranked, func(a, b Location) int { return cmp.Compare(ring.Rank(a.WorkerID, key), ring.Rank(b.WorkerID, key)) })
	return ranked
}

// openAt opens a stream to one worker, which has answered when it returns.
func (w *Writer) openAt(at Location, command *pb.WriteRequestCommand) (*outStream, error) {
	conn, err := w.fs.workers.conn(at)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(w.ctx)
	if w.kind == MustCache && !w.fills { // the leader decides the write type of a file that is filled
		ctx = wire.CacheOnly(ctx)
	}
	s := &outStream{end: cancel, at: at, path: w.info.Path, buffers: w.fs.workers.buffers}
	if s.stream, err = pb.NewBlockWorkerClient(conn).WriteBlock(ctx, grpc.ForceCodecV2(blockcodec.New())); err == nil {
		err = s.send(&pb.WriteRequest{Value: &pb.WriteRequest_Command{Command: command}})
	}
	var answered metadata.MD
	if err == nil {
		answered, err = s.stream.Header()
	}
	if err == nil && answered == nil { // the worker turned the stream away: it is stopping, or a limit is reached
		_, err = s.stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return s, nil
}

// send sends a message; if the worker has ended the stream, the error is the worker's.
func (s *outStream) send(req any) error {
	err := s.stream.SendMsg(req)
	if errors.Is(err, io.EOF) {
		if _, why := s.stream.Recv(); why != nil && !errors.Is(why, io.EOF) {
			return why
		}
		return io.ErrUnexpectedEOF
	}
	return err
}

// write sends bytes.
func (s *outStream) write(p []byte) error {
	for len(p) > 0 {
		part := p[:min(len(p), wire.MaxFrame)]
		buf := s.buffers.Get(len(part)) // gRPC has it until the bytes are on their way, which is after it returns
		copy(*buf, part)
		if err := s.send(blockcodec.Chunk{In: blockcodec.WriteRequest, Data: mem.NewBuffer(buf, s.buffers)}); err != nil {
			return s.failed(err)
		}
		s.sent += int64(len(part))
		p = p[len(part):]
	}
	return nil
}

// commit has the worker answer for all bytes, and ends the stream.
func (s *outStream) commit() error {
	defer s.end()
	flush := &pb.WriteRequest{Value: &pb.WriteRequest_Command{Command: &pb.WriteRequestCommand{Flush: proto.Bool(true)}}}
	if err := s.send(flush); err != nil {
		return s.failed(err)
	}
	reply, err := s.stream.Recv()
	if err != nil {
		return s.failed(err)
	}
	if reply.GetOffset() != s.sent {
		return &fs.PathError{Op: "write", Path: s.path, Err: fmt.Errorf("the worker received %d of %d bytes: %w", reply.GetOffset(), s.sent, syscall.EIO)}
	}
	if err := s.stream.CloseSend(); err != nil {
		return s.failed(err)
	}
	if _, err := s.stream.Recv(); !errors.Is(err, io.EOF) {
		return s.failed(cmp.Or(err, io.ErrUnexpectedEOF))
	}
	s.complete = true
	return nil
}

func (s *outStream) cancel() { s.end() }

func (s *outStream) failed(err error) error {
	if wire.Unreached(err) {
		return unreachable("write", s.path, syscall.EIO, fmt.Sprintf("lost the worker that %s was written to: %s", s.path, wire.Reason(err)))
	}
	err = wire.FromStatus("write", s.path, err)
	if errors.Is(err, syscall.ENOSPC) {
		return &fullError{err, s.at}
	}
	if errors.Is(err, syscall.ETIMEDOUT) { // the masters did not tell the worker what it writes
		return fmt.Errorf("cannot write %s: %w", s.path, err)
	}
	return err
}
