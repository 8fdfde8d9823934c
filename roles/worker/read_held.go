package worker

import (
	"io/fs"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
)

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
