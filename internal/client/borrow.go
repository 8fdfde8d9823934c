package client

import (
	"context"
	"os"

	"goosefs/blockcache/pack"
	"goosefs/internal/wire/clusterpb"
)

// Borrowed is bytes of a file on the disk of a worker on this host. They stay until File is closed, which is the caller's to do.
type Borrowed struct {
	File           *os.File // nil: no worker here lends the next Length bytes
	Offset, Length int64    // in File
}

const (
	borrowAgain = 4 << 20  // bytes after a miss, from which on the worker is asked again
	borrowWhole = 16 << 20 // from so many on the whole file is asked for
	// largestPage is the most that the kernel caches as one. A worker that evicts a smaller block may zero a page which a socket still sends.
	largestPage = 2 << 20
)

// Borrow gets a descriptor for the first of n bytes from off on, for sendfile. Nobody verifies those bytes, so a worker on this host
// lends only what it has cached in memory, unless it trusts its disks.
// What is not lent is read by [File.ReadAt]. So are the small files in packs, whose bytes only a checksum proves.
func (x *File) Borrow(ctx context.Context, off, n int64) Borrowed {
	n = min(n, x.info.Length-off)
	if !x.readsLocally() {
		return Borrowed{Length: n}
	}
	if x.info.Patched {
		return x.borrowPiece(ctx, off, n)
	}
	block := x.block(off)
	inBlock := min(n, block.Offset+block.Length-off)
	if pack.Fits(x.info.Length) {
		if x.Packed() {
			return Borrowed{Length: n}
		}
	} else if size := x.info.blockSize(); size%largestPage == 0 || size >= x.info.Length {
		if n >= borrowWhole && x.info.Percent == 100 {
			if f, err := x.Direct(ctx); err == nil {
				return Borrowed{f, off, n}
			}
		}
		if at := x.localWorker(ctx, block); at.socket != "" {
			switch reply, f := x.requestRange(ctx, at, &clusterpb.HandoutRequest{Offset: off, Length: min(inBlock, borrowAgain)}); {
			case f != nil:
				x.reader.Note(off, min(inBlock, reply.GetReady()))
				return Borrowed{f, off, min(inBlock, reply.GetReady())}
			case reply.GetHeld():
				return Borrowed{Length: inBlock}
			case reply.GetPartial():
				return Borrowed{Length: min(inBlock, borrowAgain)}
			}
		}
	}
	return x.borrowWritten(ctx, block, off, inBlock)
}

// borrowWritten borrows a block that a client has written: a worker keeps it as a file of its own, under the block's id.
func (x *File) borrowWritten(ctx context.Context, block Block, off, n int64) Borrowed {
	for _, at := range block.Locations {
		for _, here := range x.fs.workers.here(ctx) {
			if !at.Cached() || !at.is(here) {
				continue
			}
			if f, err := x.fs.sockets.requestFile(ctx, here.Socket, Info{ID: block.ID, ClusterID: x.info.ClusterID, Length: block.Length}); err == nil {
				return Borrowed{f, off - block.Offset, n}
			}
		}
	}
	return Borrowed{Length: n}
}

// borrowPiece borrows from the part that a patched version has at an offset.
func (x *File) borrowPiece(ctx context.Context, off, n int64) Borrowed {
	l, err := x.layoutAt(ctx, off)
	if err != nil {
		return Borrowed{Length: n}
	}
	piece, end := l.pieceAt(off)
	if n = min(n, end-off); piece != nil && len(piece.GetContent()) == 0 {
		if part, err := x.openPart(l, piece.GetSource()); err == nil {
			return part.Borrow(ctx, piece.GetAt()+off-piece.GetOffset(), n)
		}
	}
	return Borrowed{Length: n}
}
