package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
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

	complete bool        // the worker has answered for all
	silent   atomic.Bool // its host is, which has ended the stream

	buffers mem.BufferPool
	watch   func() (stop func()) // of its host, during a call; nil: it is not watched
}

// openBlock opens streams for the copies of a block that some streams do not have yet.
func (w *Writer) openBlock(block int64, have []*outStream) (*copies, error) {
	more, err := w.open(request{block, w.leastCopies(), w.wantedCopies(), workersOf(have), w.blockCommand(block, w.blockRoom(block))})
	if err != nil {
		return nil, err
	}
	return &copies{append(have, more...), w.leastCopies(), w.noteFailure}, nil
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

func (w *Writer) blockCommand(block, room int64) *pb.WriteRequestCommand {
	return &pb.WriteRequestCommand{
		Type: pb.RequestType_GOOSEFS_BLOCK.Enum(), Id: &block, Offset: proto.Int64(0),
		SpaceToReserve: &room, AsyncWrite: proto.Bool(w.kind == AsyncThrough),
	}
}

// openFile opens a stream for the whole file to its under file system.
func (w *Writer) openFile() (*outStream, error) {
	to, err := w.open(request{w.info.ID, 1, 1, nil, &pb.WriteRequestCommand{
		Type: pb.RequestType_UFS_FILE.Enum(), Id: proto.Int64(-1), Offset: proto.Int64(0), SpaceToReserve: proto.Int64(math.MaxInt64),
		CreateUfsFileOptions: &pb.CreateUfsFileOptions{
			UfsPath: &w.info.UFSPath, Owner: &w.info.Owner, Group: &w.info.Group, Mode: proto.Int32(int32(w.info.Mode)), MountId: &w.info.MountID,
		},
	}})
	if err != nil {
		return nil, err
	}
	return to[0], nil
}

// copiesFor is how long workers are looked for while too few can be reached, or none is known, as after a restart of the masters.
const copiesFor = 3 * time.Second

// request is for streams to workers on as many hosts.
type request struct {
	key           int64
	least, wanted int        // hosts, with those of have
	have          []Location // workers that need no stream
	command       *pb.WriteRequestCommand
}

// open opens the streams of a request, or none. It waits while a worker refuses for a limit, but holds no stream meanwhile: two writers
// could each have what the other needs. So one that has the stream of a whole file does not wait, and goes on without the cache.
func (w *Writer) open(r request) (to []*outStream, err error) {
	try := func() (err error) {
		if to, err = w.tryOpen(r); err != nil {
			cancelAll(to)
		}
		return err
	}
	if w.file != nil {
		err = try()
	} else {
		err = auth.LimitWait(w.ctx, w.fs.cfg.Log, try)
	}
	if err != nil {
		return nil, wire.FromStatus("write", w.info.Path, err)
	}
	return to, nil
}

// tryOpen is open without the wait. The caller ends the streams that come with an error.
func (w *Writer) tryOpen(r request) (to []*outStream, err error) {
	f, have := w.fs, slices.Clone(r.have)
	for began, patience := time.Now(), copiesFor; ; {
		var last error
		var asked []Location
		skip := func(at Location) bool {
			return slices.ContainsFunc(asked, at.is) || w.refusals.isFull(at) || len(have) >= r.least && w.isUnusable(at)
		}
		known := w.candidates(r.key)
		for len(have) < r.wanted {
			i := nextCopy(known, have, r.wanted > 1, skip)
			if i < 0 {
				break
			}
			at := known[i].Location
			at.Near = w.kind == AsyncThrough && slices.ContainsFunc(have, func(l Location) bool { return !l.Near })
			asked = append(asked, at)
			s, err := w.openAt(at, r.command, r.wanted > 1)
			foreign, ended := f.checkWorkerRefusal(w.ctx, "write", w.info.Path, err)
			switch {
			case err == nil:
				s.block, to, have = r.key, append(to, s), append(have, at)
			case w.ctx.Err() != nil:
				return to, &fs.PathError{Op: "write", Path: w.info.Path, Err: w.ctx.Err()}
			case ended != nil:
				return to, ended
			case !foreign && !wire.Unreached(err):
				return to, err
			default:
				f.workers.markFailed(at)
				last = err
				if wire.IsDiskHung(err) && !w.kind.through() { // it may come back, and no other worker may be there
					patience = f.cfg.RetryFor
				}
			}
		}
		if len(have) >= r.least {
			return to, nil
		}
		if full := w.refusals.noRoom(); full != nil {
			return to, full
		}
		f.workers.expireList() // one may just have been started
		if len(to) == 0 && last == nil && len(known) > 0 || time.Since(began) > patience || w.ctx.Err() != nil {
			return to, w.tooFew(len(have), r.least, last)
		}
		retry.Sleep(w.ctx, f.cfg.RetryPauseMax)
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

// openAt opens a stream to one worker, which has answered when it returns. at.Near asks for a spare copy. With watched, the stream ends
// soon after the worker's host has fallen silent.
func (w *Writer) openAt(at Location, command *pb.WriteRequestCommand, watched bool) (*outStream, error) {
	conn, err := w.fs.workers.conn(at)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(w.ctx)
	if w.kind == MustCache && !w.fills { // the leader decides the write type of a file that is filled
		ctx = wire.CacheOnly(ctx)
	}
	if at.Near {
		ctx = wire.SpareCopy(ctx)
	}
	s := &outStream{end: cancel, at: at, path: w.info.Path, buffers: w.fs.workers.buffers}
	if watched {
		s.watch = func() func() {
			return w.fs.workers.watchHost(ctx, at, func() {
				s.silent.Store(true)
				cancel()
			})
		}
	}
	defer s.watchHost()()
	if s.stream, err = pb.NewBlockWorkerClient(conn).WriteBlock(ctx, grpc.ForceCodecV2(lane.NewCodec())); err == nil {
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
		return nil, s.cause(err)
	}
	w.fs.workers.suspects.setAnswers(at.address(), true)
	return s, nil
}

// watchHost watches the worker's host until stop is called.
func (s *outStream) watchHost() (stop func()) {
	if s.watch == nil {
		return func() {}
	}
	return s.watch()
}

// cause returns why a call has failed with err.
func (s *outStream) cause(err error) error {
	if s.silent.Load() {
		return status.Error(codes.Unavailable, "its host does not answer")
	}
	return err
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
	defer s.watchHost()()
	for len(p) > 0 {
		part := p[:min(len(p), wire.MaxFrame)]
		buf := s.buffers.Get(len(part)) // gRPC has it until the bytes are on their way, which is after it returns
		copy(*buf, part)
		if err := s.send(lane.Chunk{In: lane.WriteRequest, Data: mem.NewBuffer(buf, s.buffers)}); err != nil {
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
	defer s.watchHost()()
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
	if err = s.cause(err); wire.Unreached(err) {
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

// copies are streams of one block to as many workers. One that fails drops out, and the others go on while there are enough.
type copies struct {
	streams []*outStream // some may have all of the block already
	least   int
	failed  func(Location, error) // is told of each stream that drops out
}

// complete are the streams that have all.
func (c *copies) complete() []*outStream {
	return slices.DeleteFunc(slices.Clone(c.streams), func(s *outStream) bool { return !s.complete })
}

func (c *copies) write(p []byte) error {
	failures := make([]error, len(c.streams))
	for i, s := range c.streams {
		if !s.complete {
			failures[i] = s.write(p)
		}
	}
	return c.drop(failures)
}

// commit has all workers answer for all bytes. They sync at the same time.
func (c *copies) commit() error {
	failures := make([]error, len(c.streams))
	var all sync.WaitGroup
	for i, s := range c.streams {
		if !s.complete {
			all.Go(func() { failures[i] = s.commit() })
		}
	}
	all.Wait()
	return c.drop(failures)
}

// drop ends the streams that have failed. It returns a failure if too few are left.
func (c *copies) drop(failures []error) error {
	first := cmp.Or(failures...)
	if first == nil {
		return nil
	}
	var left []*outStream
	for i, s := range c.streams {
		if failures[i] == nil {
			left = append(left, s)
			continue
		}
		s.cancel()
		c.failed(s.at, failures[i])
	}
	if c.streams = left; len(left) < c.least {
		return first
	}
	return nil
}

func (c *copies) workers() []Location { return workersOf(c.streams) }

func workersOf(streams []*outStream) (all []Location) {
	for _, s := range streams {
		all = append(all, s.at)
	}
	return all
}

// cancel ends all streams. c may be nil.
func (c *copies) cancel() {
	if c != nil {
		cancelAll(c.streams)
	}
}

func cancelAll(streams []*outStream) {
	for _, s := range streams {
		s.cancel()
	}
}

// A writer that has its bytes in a file lends the descriptor to a worker on this host, which adopts it or copies whole blocks from it.
// Further copies are streamed at the same time. What workers do not take is missing when the writer is closed, see restore.go.

// lentAtOnce is how many blocks are under way: the disk writes one while the worker commits the other.
const lentAtOnce = 2

type lentBlocks struct {
	copying errgroup.Group
	begun   bool
	failed  atomic.Bool
}

// CanLend says whether the next block can be written by [Writer.LendBlock].
func (w *Writer) CanLend() bool {
	if w.source == nil || w.length%w.info.BlockSize != 0 || w.kind.through() || w.lent.failed.Load() {
		return false
	}
	keeper, found := nearKeeper(w.fs.workers.here(w.ctx), w.info.ID)
	return found && !w.fs.workers.failedLately(keeper)
}

// lentChecksums is how many checksums fit into one request: those of a block of 128 MiB. The worker computes the rest.
const lentChecksums = 2048

// LentBlock is a whole block, or the end of a file, in a local file.
type LentBlock struct {
	File           *os.File // nil: the block is streamed when the writer is closed
	Offset, Length int64    // in File

	// Checksums are those of the block's chunks, see package crc. 0 is one that is not known. The cache stores them, so other bytes than
	// they describe are never read.
	Checksums []uint32

	// Immutable promises that File is never changed again, even if the write fails. If it holds only this block, the worker may then keep
	// it by a hard link instead of copying it.
	Immutable bool
}

// LendBlock writes the next block. It closes the file when the worker has answered.
func (w *Writer) LendBlock(b LentBlock) {
	if !w.lent.begun {
		w.lent.begun = true
		w.lent.copying.SetLimit(lentAtOnce)
	}
	block := &writtenBlock{id: wire.BlockID(w.info.ID, w.length/w.info.BlockSize)}
	if at, found := nearKeeper(w.fs.workers.here(w.ctx), w.info.ID); found && b.File != nil {
		block.at = []Location{at}
		req := &clusterpb.HandoutRequest{Store: &clusterpb.StoreBlock{BlockId: block.id, Offset: b.Offset, Length: b.Length, WorkerId: at.WorkerID, Immutable: b.Immutable}}
		req.ClusterId, req.Store.ChunkChecksums = w.info.ClusterID, b.Checksums[:min(len(b.Checksums), lentChecksums)]
		source, from := w.source, w.length
		w.lent.copying.Go(func() error {
			var further sync.WaitGroup
			defer further.Wait()
			if w.wantedCopies() > 1 && source != nil {
				further.Go(func() {
					block.at, _ = w.addCopies(block.id, b.Length, block.at, func(write func([]byte) error) error {
						return repeatFrom(source, from, from+b.Length, write)
					})
				})
			}
			if reply, _, err := w.fs.sockets.request(w.ctx, at.Socket, w.fs.cfg.StreamTimeout, req, b.File); !reply.GetStored() {
				w.fs.cfg.Log.Debug("the worker on this host did not copy a block", "path", w.info.Path, "reason", reply.GetRefused(), "err", err)
				w.lent.failed.Store(true)
			}
			return b.File.Close()
		})
	} else {
		w.lent.failed.Store(true)
		_ = b.File.Close()
	}
	w.blocks = append(w.blocks, block)
	w.length += b.Length
}
