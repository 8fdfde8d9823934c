package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// fetch brings the bytes of the file from off on, which lie in one block. It goes from worker to worker until
// one gives all of them; what was got before one failed is kept.
func (x *File) fetch(ctx context.Context, to reader.Sink, off int64) error {
	if x.barrier != nil {
		if err := x.barrier.AwaitVersion(ctx, x.info.ID); err != nil {
			return err
		}
	}
	block := x.block(off)
	end := off - block.Offset + int64(to.Missing())
	next := func() int64 { return end - int64(to.Missing()) }
	return x.callWorker(ctx, "read", block, next, func(ctx context.Context, conn *grpc.ClientConn) error {
		block := x.reroute(block) // after a failover, the substitute caches
		if err := x.fetchHedged(ctx, conn, block, end, to); !errors.Is(err, lane.ErrMismatch) {
			return err
		}
		return x.fetchHedged(ctx, conn, block, end, to)
	})
}

// lostFor is how long bytes that are only cached are looked for, while all workers that answer say that they have not got
// them.
const lostFor = 2 * time.Second

// callWorker calls one worker after the other, those first that should have the block, until one has done what was asked.
// A read that reaches no worker goes to the leader. next returns the first offset in the block that the call still needs.
func (x *File) callWorker(ctx context.Context, op string, block Block, next func() int64, call func(context.Context, *grpc.ClientConn) error) error {
	f := x.fs
	ctx = history.Pin(ctx, x.info.ClusterID)
	end := time.Now().Add(f.cfg.ReadRetryFor)
	lost, alone := time.Now().Add(lostFor), time.Now().Add(min(readThroughAfter, f.cfg.ReadRetryFor/2))
	if op == "read" && (x.detoured(block) || f.workers.through.recent() && f.workers.noneLeft(ctx, block)) {
		if served, err := x.callMasterInstead(ctx, call); served {
			return err
		}
	}
	watched := true // until a detour has led nowhere
	for pause := f.cfg.RetryPause; ; pause = min(2*pause, f.cfg.RetryPauseMax) {
		var last, answer error // why the last worker was not reached; what one answered
		var failure error      // of the source, as a worker says that stood in for a suspect
		var detoured bool
		for at := range f.workers.candidatesFor(ctx, block.Locations, block.ID) {
			if failure != nil && !slices.ContainsFunc(block.Locations, at.is) || detoured && f.workers.detours.has(x.routeBy(at)) {
				continue
			}
			conn, err := f.workers.conn(at)
			if err == nil {
				err = auth.LimitWait(ctx, f.cfg.Log, func() error { // another worker would go to the source
					if watched {
						return failover{x, block, next()}.watch(ctx, at, conn, call)
					}
					return call(ctx, conn)
				})
			}
			foreign, ended := f.checkWorkerRefusal(ctx, op, x.info.Path, err)
			switch {
			case err == nil:
				return nil
			case ended != nil:
				return ended
			case f.ctx.Err() != nil || x.ctx.Err() != nil:
				return &fs.PathError{Op: op, Path: x.info.Path, Err: syscall.EBADF}
			case ctx.Err() != nil:
				return &fs.PathError{Op: op, Path: x.info.Path, Err: ctx.Err()}
			case err == errDetoured:
				detoured = true
				continue
			case err == errOvertaken:
				last = err
				continue
			case foreign || wire.Unreached(err):
				f.cfg.Log.Debug("worker failed", "worker", at.Host, "path", x.info.Path, "err", err)
				f.workers.markFailed(at)
				last = err
				continue
			}
			answer = x.nameFile(op, wire.FromStatus(op, x.info.Path, err))
			if wire.IsSourceFailure(answer) && failure == nil && (failover{x, block, next()}).run(ctx, op, at, call) {
				return nil
			}
			if !final(answer) {
				continue
			}
			if slices.ContainsFunc(block.Locations, at.is) || !slices.ContainsFunc(block.Locations, f.workers.failedLately) {
				return answer
			}
			failure = answer // the suspect may have the bytes
		}
		if op == "read" && (detoured || answer == nil && time.Now().After(alone)) {
			if served, err := x.callMasterInstead(ctx, call); served {
				return err
			}
		}
		switch {
		case detoured: // the worker that was left may yet recover
			watched = false
			continue
		case failure != nil:
			return failure
		case answer != nil && errors.Is(answer, syscall.ENODATA):
			if time.Now().After(lost) {
				return unreachable(op, x.info.Path, syscall.EIO, answer.Error())
			}
			f.workers.expireList() // a leader that is new does not know all of them yet
		case answer != nil:
			return answer // workers were reached, and all of them say no
		}
		if time.Now().Add(pause).After(end) {
			return unreachable(op, x.info.Path, syscall.EIO, noWorkerText(op, x.info.Path, last))
		}
		sleep(ctx, pause)
		if ctx.Err() != nil {
			return &fs.PathError{Op: op, Path: x.info.Path, Err: ctx.Err()}
		}
	}
}

// nameFile has a worker's answer name the file: all that a worker knows of one that was deleted is its id.
func (x *File) nameFile(op string, answer error) error {
	if strings.Contains(answer.Error(), x.info.Path) {
		return answer
	}
	return fmt.Errorf("cannot %s %s: %w", op, x.info.Path, answer)
}

// final reports whether an answer is about the source or the request, so that the call is not simply sent to the next worker.
func final(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{syscall.ESTALE, syscall.ENOENT, syscall.EACCES, syscall.EINVAL, syscall.ERANGE, syscall.EIO}, errno)
}

func noWorkerText(op, path string, last error) string {
	reason := "no worker is registered; start one: goosefs worker"
	if last != nil {
		reason = wire.Reason(last)
	}
	return fmt.Sprintf("no available GooseFS worker found to %s %s: %s", op, path, reason)
}

// errSilentWorker is why a stream to a worker was given up.
var errSilentWorker = errors.New("the worker stopped responding")

// receive reads from one worker, until there is no room in to. The worker may not be silent for longer than patience.
func (f *FS) receive(ctx context.Context, conn *grpc.ClientConn, req *pb.ReadRequest, to reader.Sink, patience time.Duration) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(patience, func() { cancel(errSilentWorker) })
	defer silence.Stop()
	defer func() {
		if err != nil && context.Cause(ctx) == errSilentWorker {
			err = errSilentWorker
		}
	}()
	desc := grpc.StreamDesc{StreamName: "ReadBlock", ClientStreams: true, ServerStreams: true}
	options := []grpc.CallOption{grpc.ForceCodecV2(lane.NewCodec())}
	if _, passes := to.(*forwarder); !passes && to.Missing() > 0 {
		options = append(options, lane.Preferred{})
	}
	stream, err := conn.NewStream(ctx, &desc, pb.BlockWorker_ReadBlock_FullMethodName, options...)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(req); err != nil && err != io.EOF { // EOF: RecvMsg says why
		return err
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	for to.Missing() > 0 {
		msg := frame{Sink: to}
		err := stream.RecvMsg(&msg)
		if err == nil {
			err = msg.err
		}
		if p, able := to.(*forwarder); able && err == nil {
			silence.Stop() // whoever they are passed to may take his time
			err = p.flush()
		}
		if err == io.EOF {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
		silence.Reset(patience)
	}
	return nil
}

// request asks for exactly a range of a block: readahead is asked for by hints.
func (x *File) request(blockID, off, n int64, cache bool) *pb.ReadRequest {
	req := &pb.ReadRequest{BlockId: &blockID, Offset: &off, Length: &n, ChunkSize: proto.Int64(wire.MaxFrame), PositionShort: new(true), Capability: x.info.capability}
	if !cache || !x.cached() {
		req.OpenUfsBlockOptions = &pb.OpenUfsBlockOptions{NoCache: proto.Bool(true)}
	}
	return req
}

func unreachable(op, path string, errno syscall.Errno, text string) error {
	return &unreachableError{textError: textError{text, &fs.PathError{Op: op, Path: path, Err: errno}}}
}
