package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

// A worker that has taken a block may die before the whole file is written, and the masters may not know yet. So before a file that only
// workers have is complete, they are asked for its earlier blocks. Missing copies are made from the writer's bytes, or from another copy.

const (
	answerWithin  = 5 * time.Second // a worker says what it has, if it is reached
	reachedWithin = time.Second     // by a connection that was lost, which need not mean that the worker is dead

	// spareRoomWait is how long a file waits at most for room on a second host, before the source takes the place of that copy. A large
	// one may never get any, if small ones take it first.
	spareRoomWait = time.Minute
)

// writtenBlock is a block that workers have answered for.
type writtenBlock struct {
	id int64
	at []Location // Near marks a spare copy
}

// missingBlock is a block of which there are too few copies.
type missingBlock struct {
	*writtenBlock
	left []Location // workers that have it still
}

// restore sees to it that workers have blocks that were written earlier, and writes again what is gone. Where it cannot, it waits for those
// who had them: they may just be started again.
func (w *Writer) restore(blocks []*writtenBlock) error {
	for end, try := time.Now().Add(w.fs.cfg.ReadRetryFor), 1; ; try++ {
		missing := w.findMissing(blocks, try == 1 && w.hasAll() && w.mostCopies() > 1)
		lost := slices.ContainsFunc(missing, func(b missingBlock) bool { return len(b.left) < w.leastCopies() })
		switch {
		case w.ctx.Err() != nil:
			return &fs.PathError{Op: "write", Path: w.info.Path, Err: w.ctx.Err()}
		case len(missing) == 0:
			return nil
		case !lost && try > 1 && w.kind != AsyncThrough && w.refusals.noRoom() != nil:
			return w.refusals.noRoom()
		case !lost && (try > resendTries || try > 1 && w.refusals.noRoom() != nil):
			w.lacksCopy = w.kind == AsyncThrough
			return nil
		case w.hasAll() && try <= resendTries, !lost:
			for _, b := range missing {
				if err := w.topUp(b); err != nil && !errors.Is(err, syscall.EEXIST) { // one has it, and could not say so
					return err
				}
			}
		case w.hasAll() || time.Now().After(end):
			return unreachable("write", w.info.Path, syscall.EIO, fmt.Sprintf("lost a worker that %s was written to", w.info.Path))
		default:
			retry.Sleep(w.ctx, w.fs.cfg.RetryPauseMax)
		}
	}
}

// findMissing asks the workers that took blocks for them. In a hurry it does not wait for those that were not reached lately.
func (w *Writer) findMissing(blocks []*writtenBlock, hurry bool) (missing []missingBlock) {
	if len(blocks) == 0 {
		return nil
	}
	ids, workers := make(map[int64][]int64), make(map[int64]Location) // by worker
	for _, b := range blocks {
		for _, at := range b.at {
			ids[at.WorkerID], workers[at.WorkerID] = append(ids[at.WorkerID], b.id), at
		}
	}
	var (
		asking sync.WaitGroup
		mu     sync.Mutex
		cached = make(map[int64]map[int64]int64)
	)
	for id, at := range workers {
		if hurry && w.fs.workers.isUnreached(at) {
			continue
		}
		asking.Go(func() {
			answer := w.cachedBytes(at, ids[id])
			mu.Lock()
			defer mu.Unlock()
			cached[id] = answer
		})
	}
	asking.Wait()
	wanted := w.wantedCopies()
	for _, b := range blocks {
		left := slices.DeleteFunc(slices.Clone(b.at), func(at Location) bool { return cached[at.WorkerID][b.id] != w.blockLength(b.id) })
		if len(left) < wanted {
			missing = append(missing, missingBlock{b, left})
		}
	}
	return missing
}

// blockLength is how many bytes of a block are written.
func (w *Writer) blockLength(block int64) int64 {
	return min(w.info.BlockSize, w.length-wire.BlockIndex(block)*w.info.BlockSize)
}

// cachedBytes is how many bytes of each block a worker has: none, if it does not answer.
func (w *Writer) cachedBytes(at Location, blocks []int64) map[int64]int64 {
	conn, err := w.fs.workers.conn(at)
	if err != nil {
		return nil
	}
	ask := func(within time.Duration, o ...grpc.CallOption) (reply *pb.CheckBlocksResponse, err error) {
		err = auth.LimitWait(w.ctx, w.fs.cfg.Log, func() (err error) {
			ctx, cancel := context.WithTimeout(w.ctx, within)
			defer cancel()
			reply, err = pb.NewBlockWorkerClient(conn).CheckBlocks(ctx, &pb.CheckBlocksRequest{BlockIds: blocks}, o...)
			return err
		})
		return reply, err
	}
	reply, err := ask(answerWithin)
	if wire.Unreached(err) {
		conn.ResetConnectBackoff()
		reply, err = ask(reachedWithin, grpc.WaitForReady(true))
	}
	if err != nil {
		w.fs.workers.markFailed(at)
	}
	return reply.GetBlockCachedBytes()
}

// topUp writes a block to as many other workers as it lacks, and passes over those that stay full.
func (w *Writer) topUp(b missingBlock) error {
	for short := (wire.RoomShortage{}); ; {
		full := w.refusals.noRoom()
		err := w.writeAgain(&b)
		switch {
		case w.refusals.noRoom() != full && (err == nil || w.mayPassOver(err)): // another worker may have room
		case err != nil || full == nil || len(b.left) >= w.wantedCopies() || !w.awaitRoom(&short, w.blockLength(b.id)):
			return err
		default:
			w.refusals.forgetFull()
		}
	}
}

// awaitRoom waits while the backlog makes room for a spare copy, and reports whether full workers are to be asked again. Behind a long
// backlog, room comes sooner than the source takes the file. A short one makes none.
func (w *Writer) awaitRoom(short *wire.RoomShortage, needed int64) bool {
	if w.kind != AsyncThrough || w.roomWaited >= spareRoomWait {
		return false
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(w.ctx, spareRoomWait-w.roomWaited)
	defer cancel()
	backlog, err := w.fs.Backlog(ctx, "/", 0)
	if err != nil || backlog.Total().Bytes <= needed+w.info.BlockSize || !short.Await(ctx, w.fs, needed, false) {
		w.roomWaited = spareRoomWait
		return false
	}
	w.roomWaited += time.Since(began)
	return true
}

// LacksCopy reports after [Writer.Finish] whether a host that could be reached has not taken its copy, as when it is full. The file must then
// not be acknowledged before [WriteBack.AwaitStored] has returned.
func (w *Writer) LacksCopy() bool { return w.lacksCopy }

// writeAgain makes one attempt at the copies that a block lacks.
func (w *Writer) writeAgain(b *missingBlock) (err error) {
	length := w.blockLength(b.id)
	from := wire.BlockIndex(b.id) * w.info.BlockSize
	b.left, err = w.addCopies(b.id, length, b.left, func(write func([]byte) error) error {
		w.fs.cfg.Log.Debug("writing a block again: a worker has lost it or did not take it", "path", w.info.Path, "block", b.id)
		if w.hasAll() {
			return w.repeat(from, from+length, write)
		}
		return w.readBack(b.left[0], b.id, length, write)
	})
	if err == nil {
		b.at = b.left
	}
	return err
}

// addCopies has bytes write a whole block to further workers, and returns all that have it. It fails only if those are too few.
func (w *Writer) addCopies(block, length int64, have []Location, bytes func(write func([]byte) error) error) ([]Location, error) {
	streams, err := w.open(request{block, w.leastCopies(), w.wantedCopies(), have, w.blockCommand(block, length)})
	if len(streams) == 0 {
		return have, err
	}
	to := &copies{streams, max(1, w.leastCopies()-len(have)), w.noteFailure}
	defer to.cancel() // a committed stream has ended already
	if err = bytes(to.write); err == nil {
		err = to.commit()
	}
	if have = slices.Concat(have, workersOf(to.complete())); len(have) >= w.leastCopies() {
		return have, nil
	}
	return have, err
}

// readBack gives a block that a worker has to write.
func (w *Writer) readBack(from Location, block, length int64, write func([]byte) error) error {
	req := &pb.ReadRequest{BlockId: &block, Offset: new(int64(0)), Length: &length, ChunkSize: new(int64(wire.MaxFrame)), PositionShort: new(true)}
	return w.fs.ForwardRead(w.ctx, from, req, func(data mem.Buffer) error {
		defer data.Free()
		return write(data.ReadOnlyData())
	})
}
