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

	"goosefs/internal/limits"
	"goosefs/wire"
	"goosefs/wire/pb"

	"google.golang.org/grpc"
)

// A worker that has taken a block may die before the whole file is written, and the masters may not know yet. So before a file that only
// workers have is complete, they are asked for its earlier blocks.

const (
	answerWithin  = 5 * time.Second // a worker says what it has, if it is reached
	reachedWithin = time.Second     // by a connection that was lost, which need not mean that the worker is dead
)

// writtenBlock is a block that workers have answered for.
type writtenBlock struct {
	id int64
	at []Location
}

// missingBlock is a block of which there are too few copies.
type missingBlock struct {
	*writtenBlock
	left []Location // workers that have it still
}

// restore sees to it that workers have blocks that were written earlier, and writes again what is gone. Where it cannot, it waits for those
// who had them: they may just be started again.
func (w *Writer) restore(blocks []writtenBlock) error {
	for end, try := time.Now().Add(w.fs.cfg.ReadRetryFor), 1; ; try++ {
		missing := w.findMissing(blocks)
		switch {
		case w.ctx.Err() != nil:
			return &fs.PathError{Op: "write", Path: w.info.Path, Err: w.ctx.Err()}
		case len(missing) == 0:
			return nil
		case w.hasAll() && try <= resendTries:
			for _, b := range missing {
				err := w.writeAgain(b)
				for w.passOver(err) {
					err = w.writeAgain(b)
				}
				if err != nil && !errors.Is(err, syscall.EEXIST) { // one has it, and could not say so
					return err
				}
			}
		case w.hasAll() || time.Now().After(end):
			return unreachable("write", w.info.Path, syscall.EIO, fmt.Sprintf("lost a worker that %s was written to", w.info.Path))
		default:
			sleep(w.ctx, w.fs.cfg.RetryPauseMax)
		}
	}
}

// findMissing asks the workers that took blocks for them.
func (w *Writer) findMissing(blocks []writtenBlock) (missing []missingBlock) {
	ids := make(map[Location][]int64)
	for _, b := range blocks {
		for _, at := range b.at {
			ids[at] = append(ids[at], b.id)
		}
	}
	var (
		asking sync.WaitGroup
		mu     sync.Mutex
		cached = make(map[Location]map[int64]int64)
	)
	for at, ids := range ids {
		asking.Go(func() {
			answer := w.cachedBytes(at, ids)
			mu.Lock()
			defer mu.Unlock()
			cached[at] = answer
		})
	}
	asking.Wait()
	for i := range blocks {
		b := &blocks[i]
		length := min(w.info.BlockSize, w.length-wire.BlockIndex(b.id)*w.info.BlockSize)
		left := slices.DeleteFunc(slices.Clone(b.at), func(at Location) bool { return cached[at][b.id] != length })
		if len(left) < w.leastCopies() {
			missing = append(missing, missingBlock{b, left})
		}
	}
	return missing
}

// cachedBytes is how many bytes of each block a worker has: none, if it does not answer.
func (w *Writer) cachedBytes(at Location, blocks []int64) map[int64]int64 {
	conn, err := w.fs.workers.conn(at)
	if err != nil {
		return nil
	}
	ask := func(within time.Duration, o ...grpc.CallOption) (reply *pb.CheckBlocksResponse, err error) {
		err = limits.Wait(w.ctx, w.fs.cfg.Log, func() (err error) {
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

// writeAgain writes a block to as many other workers as it lacks.
func (w *Writer) writeAgain(b missingBlock) error {
	w.fs.cfg.Log.Info("writing a block again: a worker has lost it or did not take it", "path", w.info.Path, "block", b.id)
	from := wire.BlockIndex(b.id) * w.info.BlockSize
	to, err := w.openCopies(b.id, w.leastCopies()-len(b.left), b.left)
	if err != nil {
		return err
	}
	defer to.cancel() // a committed stream has ended already
	if err := w.repeat(from, min(from+w.info.BlockSize, w.length), to.write); err != nil {
		return err
	}
	if err := to.commit(); err != nil {
		return err
	}
	b.at = append(b.left, to.workers()...)
	return nil
}
