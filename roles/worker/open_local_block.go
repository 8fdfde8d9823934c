package worker

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// OpenLocalBlock tells a client on this host the file that begins with the bytes of a block that is cached whole. Until the
// client ends the stream the bytes stay where they are: should the file be unlinked, whoever has mapped it keeps them.
//
// A block that a client wrote is a file of its own. What was fetched lies in one file for each file, so only its first block
// begins one. Of others, and of what is not cached, the client is told at once that there is none, and it reads by a stream. A client
// that takes any place in a file gets those others too.
//
// These clients verify nothing, so a block on a disk that is not trusted counts as not cached.
func (s *blockService) OpenLocalBlock(stream grpc.BidiStreamingServer[pb.OpenLocalBlockRequest, pb.OpenLocalBlockResponse]) error {
	req, err := stream.Recv()
	if err == io.EOF {
		return invalid(0)
	}
	if err != nil {
		return err
	}
	f, off, length, err := s.openBlockFile(stream.Context(), req.GetBlockId(), req.GetAnyPlace())
	if err != nil {
		return err
	}
	defer f.Close()
	path, err := filepath.Abs(f.Name())
	if err != nil {
		return err
	}
	reply := &pb.OpenLocalBlockResponse{Path: &path, BlockSize: proto.Int64(length)}
	if req.GetAnyPlace() {
		var stat unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
			return &fs.PathError{Op: "stat", Path: path, Err: err}
		}
		reply.Offset, reply.Device, reply.Inode = &off, new(uint64(stat.Dev)), &stat.Ino
		reply.ChangeTimeMs = new(time.Unix(stat.Ctim.Unix()).UnixMilli())
	}
	if err := stream.Send(reply); err != nil {
		return err
	}
	discard(stream) // its end is the end of the lock, be it in good order or not
	return nil
}

// openBlockFile opens the file that has a block at off, once all length bytes of the block are cached and verified. The
// file is locked so that the cache does not punch holes into it. The caller closes it.
func (w *Worker) openBlockFile(ctx context.Context, block int64, anyPlace bool) (f *os.File, off, length int64, err error) {
	if block <= 0 {
		return nil, 0, 0, invalid(block)
	}
	x := w.fills.openCached(block) // as a client wrote it
	if x != nil && isBlock(block) {
		length = x.Info.Length
	} else if x == nil {
		if x = w.fills.openCached(wire.FileID(block)); x == nil {
			return nil, 0, 0, notLocal(block)
		}
		off = wire.BlockIndex(block) * x.Info.BlockSize
		length = min(x.Info.BlockSize, x.Info.Length-off)
	}
	defer x.Cached.Release()
	if length <= 0 || off > 0 && !anyPlace {
		return nil, 0, 0, notLocal(block)
	}
	if f, err = w.openVerified(ctx, x, off, off+length); err == blockcache.ErrMiss || err == blockcache.ErrTooMany || err == blockcache.ErrUntrusted {
		err = notLocal(block)
	}
	if err != nil {
		return nil, 0, 0, err
	}
	w.counts.shortCircuits.Add(1)
	return f, off, length, nil
}

// openVerified opens the file that x is cached in, once the bytes between two offsets are verified. The file is nil on error.
func (w *Worker) openVerified(ctx context.Context, x *file, from, to int64) (f *os.File, err error) {
	var lent blockcache.SharedID
	defer func() {
		if err != nil && f != nil {
			f.Close()
			f = nil
		}
	}()
	for off := from; off < to; {
		r, err := x.Cached.OpenSharedRange(off, to-off, lent, false)
		switch {
		case err == blockcache.ErrUnverified && ctx.Err() == nil:
			w.verify(x, off, to-off)
			continue
		case err != nil:
			return f, err
		case r.File != nil && f != nil: // another file took its place: what was seen of the first is nothing to this one
			f.Close()
			f, lent, off = r.File, r.ID, from
			continue
		case r.File != nil:
			f, lent = r.File, r.ID
		}
		off += r.Ready
	}
	return f, nil
}

func notLocal(block int64) error {
	return &fs.PathError{Op: "open", Path: "block " + fmt.Sprint(block) + " as a local file", Err: syscall.ENOENT}
}
