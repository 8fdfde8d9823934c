package worker

import (
	"context"
	"io/fs"
	"syscall"

	"goosefs/roles/worker/internal/fill"
	"goosefs/wire"
	"goosefs/wire/pb"
)

// errNotHeld is what a worker is told that was sent here for bytes that are gone by now.
var errNotHeld = &fs.PathError{Op: "read", Path: "a near copy", Err: syscall.ENODATA}

// sendHeld sends another worker what this one has, or is getting, of a file that a third one owns.
func (s *blockService) sendHeld(stream readStream, req *pb.ReadRequest) error {
	opened := s.fills.Clock()
	id, index := wire.FileID(req.GetBlockId()), wire.BlockIndex(req.GetBlockId())
	info, known := s.cache.Info(id)
	if !known {
		return errNotHeld
	}
	off, n := within(min(info.BlockSize, info.Length-index*info.BlockSize), req.GetOffset(), req.GetLength())
	if off < 0 || n <= 0 {
		return outside(req.GetBlockId())
	}
	cached, err := s.cache.Acquire(info)
	if err != nil {
		return err
	}
	defer cached.Release()
	nowhere := func(context.Context, int64) (fill.Origin, error) { return fill.Origin{}, errNotHeld }
	x := &file{File: fill.File{Info: info, Cached: cached, Opened: opened, Near: true, Origin: nowhere}}
	return s.send(stream, req, span{x, index*info.BlockSize + off, n})
}
