package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client/reader"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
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
		retry.Sleep(ctx, pause)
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
func receive(ctx context.Context, conn *grpc.ClientConn, req *pb.ReadRequest, to reader.Sink, patience time.Duration) (err error) {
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

// frame is the answer of a block stream as a reader takes it: the bytes of a [pb.ReadResponse] go where they are wanted,
// without a copy of their own in between.
type frame struct {
	reader.Sink       // also the [lane.Sink]
	err         error // of the worker's making: gRPC would call it ours
}

var errTooMuch = errors.New("the worker sent more bytes than requested")

// Decode implements [lane.Decoder].
func (f *frame) Decode(data mem.BufferSlice) error {
	f.err = f.decode(data)
	return nil
}

func (f *frame) decode(data mem.BufferSlice) error {
	r := data.Reader()
	defer r.Close()
	if !lane.SkipToData(r, lane.ReadResponse) { // not just a chunk of data: empty, or from a later version
		var resp pb.ReadResponse
		if err := proto.Unmarshal(data.Materialize(), &resp); err != nil {
			return err
		}
		data = mem.BufferSlice{mem.SliceBuffer(resp.GetChunk().GetData())}
		r.Reset(data)
	}
	if r.Remaining() > f.Missing() {
		return errTooMuch
	}
	return f.Fill(r, r.Remaining())
}

const (
	hedgeWorkers = 2                // other workers that one late read is sent to, one after the other
	hedgeBudget  = 16               // hedges of reads from workers that are only busy
	hedgePeriod  = 20 * time.Second // of that budget: by then a worker has taken a hung disk out of service
	standInFor   = 30 * time.Second // how long a suspect may just be restarting
)

// errOvertaken is why a read of a worker was given up.
var errOvertaken = errors.New("the worker was silent, and another one answered")

// hedgedRead is a read from one worker that is also sent to another one if the first is silent for [Config.HedgeAfter]. A worker that waits
// for its source is not silent: it sends an empty message every second. One that still answers a ping or other reads is busy, or waits for a disk:
// it becomes no suspect, and its reads are hedged only within a budget. No hedge is cached.
//
// The second worker is asked for the next frame only, into a buffer of its own. The first read goes on until that has come, so a
// second worker that cannot help costs nothing. Only the goroutine of the first read touches the sink.
type hedgedRead struct {
	reader.Sink
	after time.Duration
	late  *time.Timer
	left  atomic.Int64 // bytes that the sink misses

	mu    sync.Mutex // held while the second worker is asked
	spare []byte     // from the second worker
	from  int64      // what the sink missed when spare was asked for
}

// Fill implements [reader.Sink].
func (h *hedgedRead) Fill(r io.Reader, n int) error {
	err := h.Sink.Fill(r, n)
	h.left.Store(int64(h.Missing()))
	h.late.Reset(h.after)
	return err
}

// mayHedge takes one hedge from the budget.
func (w *workers) mayHedge() bool {
	if !w.hedges.TryAcquire(1) {
		return false
	}
	time.AfterFunc(hedgePeriod, func() { w.hedges.Release(1) })
	return true
}

// standsIn reports whether a worker is asked in the place of a block's owner that may be back at once. It then makes no second copy.
func (w *workers) standsIn(address string, block Block) bool {
	if len(block.Locations) == 0 || block.Locations[0].address() == address {
		return false
	}
	if slices.ContainsFunc(block.Locations, func(l Location) bool { return l.Cached() && l.address() == address }) {
		return false
	}
	age, suspect := w.suspects.age(block.Locations[0].address())
	return suspect && age < standInFor || !w.failedLately(block.Locations[0])
}

// fetchHedged asks one worker for the bytes that to misses before end, which counts within the block. It fails with [errOvertaken]
// if the read is to go on at another worker.
func (x *File) fetchHedged(ctx context.Context, conn *grpc.ClientConn, block Block, end int64, to reader.Sink) error {
	f, address, n, began := x.fs, addressOf(conn), int64(to.Missing()), time.Now()
	req := x.request(block.ID, end-n, n, !f.workers.standsIn(address, block))
	if f.cfg.HedgeAfter < 0 || address == f.masters.leader() {
		return receive(ctx, conn, req, to, f.cfg.StreamTimeout)
	}
	ctx, cancel := context.WithCancel(ctx)
	h := &hedgedRead{Sink: to, after: f.cfg.HedgeAfter * 3 / 4} // the rest is for the ping
	h.left.Store(n)
	h.mu.Lock()
	h.late = time.AfterFunc(h.after, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		left := h.left.Load()
		if left == 0 || ctx.Err() != nil {
			return
		}
		ping, stop := context.WithTimeout(ctx, f.cfg.HedgeAfter/4)
		defer stop()
		_, busy := f.workers.suspects.ping(ping, address, 0)
		busy = busy || f.workers.suspects.answeredWithin(address, f.cfg.HedgeAfter/2)
		if h.left.Load() != left || busy && !f.workers.mayHedge() {
			h.late.Reset(h.after)
			return
		}
		if spare := x.fetchSpare(ctx, address, block, end-left, min(left, wire.MaxFrame)); spare != nil && h.left.Load() == left {
			if h.spare, h.from = spare, left; !busy && !f.workers.suspects.answeredWithin(address, f.cfg.HedgeAfter/2) {
				f.workers.suspects.add(address)
			}
			cancel()
		}
	})
	h.mu.Unlock()
	err := receive(ctx, conn, req, h, f.cfg.StreamTimeout)
	cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.late.Stop(); err == nil {
		f.workers.suspects.noteRead(address, time.Since(began))
		f.workers.suspects.noteAnswer(address)
	}
	if err == nil || h.spare == nil {
		return err
	}
	f.cfg.Log.Debug("another worker answered a late read", "worker", address, "path", x.info.Path)
	rest := h.spare[min(int(h.from)-to.Missing(), len(h.spare)):]
	if err := to.Fill(bytes.NewReader(rest), len(rest)); err != nil || to.Missing() == 0 {
		return err
	}
	return errOvertaken
}

// fetchSpare reads n bytes from off in a block from another worker than the late one. It returns nil if none gives them.
func (x *File) fetchSpare(ctx context.Context, late string, block Block, off, n int64) []byte {
	w, asked := x.fs.workers, 0
	for at := range w.candidatesFor(ctx, block.Locations, block.ID) {
		if at.address() == late {
			continue
		}
		conn, err := w.conn(at)
		if err != nil || asked == hedgeWorkers || ctx.Err() != nil {
			break
		}
		asked++
		spare := make([]byte, n)
		patience := max(2*x.fs.cfg.HedgeAfter, defaultHedgeAfter)
		if receive(ctx, conn, x.request(block.ID, off, n, false), new(reader.Slice(spare)), patience) == nil {
			return spare
		}
	}
	return nil
}

const (
	// readThroughAfter is how long a read looks for a worker before it turns to the leader: a worker may just be restarting.
	readThroughAfter = 3 * time.Second
	// readThroughFor is how long after such a read the next one does not wait for workers that are suspects.
	readThroughFor = 10 * time.Second
)

// readThrough remembers when the leader last served a read in the place of a worker.
type readThrough struct{ last atomic.Int64 } // Unix nanoseconds

func (r *readThrough) recent() bool {
	last := r.last.Load()
	return last != 0 && time.Since(time.Unix(0, last)) < readThroughFor
}

// callMasterInstead sends a read to the leader, which serves it from the source. served is false if the leader cannot: none answers, it is
// configured not to, or only workers have the bytes.
func (x *File) callMasterInstead(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) (served bool, err error) {
	f := x.fs
	leader := f.masters.leader()
	if leader == "" {
		return false, nil
	}
	_, err = callMaster(ctx, f.masters, leader, func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
		return struct{}{}, call(ctx, conn)
	})
	if err = f.passOverStray(err); err == nil {
		if !f.workers.through.recent() {
			f.cfg.Log.Warn("no worker answers: reading from the source by way of the leading master", "path", x.info.Path, "master", leader)
		}
		f.workers.through.last.Store(time.Now().UnixNano())
		return true, nil
	}
	if ended := f.endedBy("read", x.info.Path, err); ended != nil {
		return true, ended
	}
	if ctx.Err() != nil || tryNextMaster(err) {
		return false, nil
	}
	answer := wire.FromStatus("read", x.info.Path, err)
	if !final(answer) {
		return false, nil
	}
	return true, x.nameFile("read", answer)
}

// noneLeft reports whether no worker is worth asking.
func (w *workers) noneLeft(ctx context.Context, block Block) bool {
	for at := range w.candidatesFor(ctx, block.Locations, block.ID) {
		return w.suspects.has(at.address())
	}
	return true
}
