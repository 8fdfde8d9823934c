package client

import (
	"context"

	"goosefs/wire/pb"

	"google.golang.org/protobuf/proto"
)

// A program that maps a large file, as those do that load models, reads it in the order of its page faults. For each the kernel
// reads as far ahead as it ever does, but around the page, and knows of no next one. So reads are large, and none goes on where
// another ended. A worker then fetches whole blocks, several at a time, while the program waits for some of their pages.

const (
	jumpLeast     = 256 << 10 // shorter reads say nothing of what is around them
	jumpsBegin    = 3         // the jump that has blocks fetched
	blocksAtFirst = 4         // that are fetched before any of them is read again
	blocksPerHit  = 4
)

// jumps decides which blocks are fetched for a reader who jumps about in a file. One who never comes back to a block gets
// few: that program needs a little of each.
type jumps struct {
	last  int64 // where it read
	count int
	hits  int            // in blocks that were asked for and read before
	read  map[int64]bool // blocks, by index
	asked map[int64]bool
	back  bool // it has jumped backwards
}

// onward counts a jump to off, and reports whether all so far have led towards the end of the file. That is how columns are read.
// The kernel's reads of one column may overtake each other.
func (j *jumps) onward(off int64) bool {
	if j.back = j.back || off < j.last-overtaken; j.back {
		return false
	}
	if off > j.last {
		j.last = off
		j.count++
	}
	return true
}

// note takes note of a jump to off, in a block of a file that has so many. It returns the blocks to fetch now: the one that is
// read, and those behind it, from the end on those at the beginning.
func (j *jumps) note(off, block, blocks int64) (fetch []int64) {
	if off == j.last { // the same read, in another way
		return nil
	}
	if j.read == nil {
		j.read, j.asked = make(map[int64]bool), make(map[int64]bool)
	}
	j.last = off
	j.count++
	if j.asked[block] && j.read[block] {
		j.hits++
	}
	j.read[block] = true
	if j.count < jumpsBegin {
		return nil
	}
	for i := int64(0); i < blocks && len(j.asked) < blocksAtFirst+blocksPerHit*j.hits; i++ {
		if next := (block + i) % blocks; !j.asked[next] {
			j.asked[next] = true
			fetch = append(fetch, next)
		}
	}
	return fetch
}

// noteJumpLocked has the blocks around a read fetched that the window has just been told of, if the file seems to be mapped.
func (x *File) noteJumpLocked(off, n int64) {
	if n < jumpLeast || !x.mu.jumped() || !x.cached() || x.fs.cfg.NoFill {
		return
	}
	if x.mu.jumps.onward(off) {
		return
	}
	size := x.info.blockSize()
	fetch := x.mu.jumps.note(off, off/size, (x.info.Length+size-1)/size)
	if len(fetch) == 0 {
		return
	}
	x.fs.background(func(ctx context.Context) {
		for _, i := range fetch {
			block := x.block(i * size)
			if err := x.requestBlock(ctx, block); err != nil {
				x.fs.cfg.Log.Debug("cannot have a block cached", "path", x.info.Path, "block", block.ID, "err", err)
			}
		}
	})
}

// requestBlock has a block cached where this host reads it.
func (x *File) requestBlock(ctx context.Context, block Block) error {
	w := x.fs.workers
	named := w.nearest(block.Locations)
	if len(named) == 0 {
		return nil
	}
	req := &pb.AsyncCacheRequest{BlockId: &block.ID}
	to := chooseLender(named, w.here(ctx), x.info.ID)
	if !to.is(named[0]) {
		req.SourceHost, req.SourcePort = &named[0].Host, proto.Int32(int32(named[0].Port))
	}
	conn, err := w.conn(to)
	if err != nil {
		return err
	}
	_, err = pb.NewBlockWorkerClient(conn).AsyncCache(ctx, req)
	return err
}
