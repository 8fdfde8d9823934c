package worker

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"goosefs/client"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// A mount asks the worker on its host for what other workers own, too. That is taken from them, never from the under file
// system, and cached as near copies: see package blockcache. So a host reads each file over the network once.

// ownersFor is how long the masters' word is taken for which workers own a file.
const ownersFor = 10 * time.Second

// errNotNear is why a mount reads a file from its owner, and no copy is made.
var errNotNear = errors.New("another worker on this host has the file, or there is no room for a copy")

// neighbours is how other workers are read from.
type neighbours interface {
	ForwardRead(ctx context.Context, from client.Location, req *pb.ReadRequest, take func(mem.Buffer) error) error
	ReadHeld(ctx context.Context, from client.Location, req *pb.ReadRequest, take func(mem.Buffer) error) error
	ChoosePeer(ctx context.Context, owner client.Location, req *clusterpb.PeerRequest) (from client.Location, n int64, err error)
}

// owner is the worker to ask for a byte of the file, as far as the masters told.
func (s *source) owner(off int64) *clusterpb.BlockOwner {
	block, owners := off/s.GetBlockSize(), s.GetOwners()
	if i := sort.Search(len(owners), func(i int) bool { return owners[i].GetEnd() > block }); i < len(owners) {
		return owners[i]
	}
	return nil
}

// sourceOf tells where what is missing of x comes from, and for near copies who owns the file now. If the masters do not
// answer, what they said last has to do.
func (f *fills) sourceOf(ctx context.Context, x *file) (*source, error) {
	src, err := f.sources.ofFile(ctx, x)
	if err != nil || !x.near || time.Since(src.asked) < ownersFor {
		return src, err
	}
	fresh, _, err := f.sources.refresh(ctx, src)
	if err != nil && len(src.GetOwners()) == 0 {
		return nil, err
	}
	if err == nil {
		x.src = fresh
	}
	return x.src, nil
}

// reach decides how many of n bytes from off on a worker fetches for a reader: its own, and for near copies, if there is room,
// those of workers on other hosts. There is no second copy on one host. Masters of earlier versions do not tell who owns what.
func (s *source) reach(self int64, node string, copies bool, off, n int64) int64 {
	if len(s.GetOwners()) == 0 {
		return n
	}
	for at := off; at < off+n; {
		owner := s.owner(at)
		if owner == nil || owner.GetWorkerId() != self && (!copies || node != "" && owner.GetNode() == node) {
			return at - off
		}
		at = owner.GetEnd() * s.GetBlockSize()
	}
	return n
}

// ownerOf is the worker that has to be asked for the byte at off. It is nil if this one has to ask the under file system. It is
// this one if a client wrote the block here: then it is a file of its own in the cache.
func (f *fills) ownerOf(src *source, x *file, off int64) *clusterpb.BlockOwner {
	if !x.near {
		return nil
	}
	owner := src.owner(off)
	if owner.GetWorkerId() == f.self && f.cache.CachedBytes(wire.BlockID(x.info.ID, off/x.info.BlockSize)) == 0 {
		return nil
	}
	return owner
}

// avoids says that a reader must not wait for a flight. Who does not read for this host may be another worker, and what comes from
// a third may come from that one: each would wait for the other. And a flight caches nothing if its file was freed, so later calls fetch anew.
func (x *file) avoids(fl *flight) bool {
	return fl.owner != nil && !x.near || fl.freed != 0 && fl.freed <= x.frees
}

// fetchNear fetches a flight's bytes from the worker that owns them, or from others that have copies, if many read the file.
func (f *fills) fetchNear(src *source, fl *flight) error {
	owner := client.Location{WorkerID: fl.owner.GetWorkerId(), Host: fl.owner.GetHost(), Port: int(fl.owner.GetRpcPort())}
	var failed int64
	for fl.progress() < fl.size() {
		from, n := f.choosePeer(fl, owner, failed)
		err := f.copyFrom(src, fl, from, n)
		failed = 0
		switch {
		case err == nil:
		case err == errAbandoned:
			return err
		case f.ctx.Err() != nil:
			return errStopping
		case from.WorkerID == owner.WorkerID:
			f.sources.forget([]int64{fl.file}) // another worker may own it by now
			return fmt.Errorf("cannot copy from worker %s: %w", wire.HostPort(from.Host, from.Port), err)
		default:
			f.log.Debug("cannot copy from another worker's copy", "path", src.GetPath(), "worker", from.Host, "err", err)
			failed = from.WorkerID
		}
	}
	return nil
}

// choosePeer has the owner say from where to copy the next n bytes of a flight. An owner that does not answer that sends all.
func (f *fills) choosePeer(fl *flight, owner client.Location, failed int64) (from client.Location, n int64) {
	left := fl.size() - fl.progress()
	if owner.WorkerID == f.self {
		return owner, left
	}
	req := &clusterpb.PeerRequest{WorkerId: f.self, FileId: fl.file, Offset: fl.off + fl.progress(), Length: left, Failed: failed}
	from, n, err := f.neighbours.ChoosePeer(f.ctx, owner, req)
	if err != nil || n <= 0 || n > left {
		return owner, left
	}
	return from, n
}

// copyFrom copies the next n bytes of a flight from a worker.
func (f *fills) copyFrom(src *source, fl *flight, from client.Location, n int64) error {
	off := fl.off + fl.progress()
	index := off / src.GetBlockSize()
	req := &pb.ReadRequest{
		BlockId: proto.Int64(wire.BlockID(fl.file, index)), Offset: proto.Int64(off - index*src.GetBlockSize()), Length: &n,
		ChunkSize: proto.Int64(wire.MaxFrame), PositionShort: proto.Bool(true),
	}
	read := f.neighbours.ForwardRead
	if from.WorkerID != fl.owner.GetWorkerId() {
		read = f.neighbours.ReadHeld
	}
	abandoned := false
	err := read(f.ctx, from, req, func(data mem.Buffer) error {
		defer data.Free()
		src.received.Add(int64(data.Len()))
		fl.advance(fl.progress() + int64(copy(fl.rest(), data.ReadOnlyData())))
		if abandoned = fl.abandoned(abandonAfter); abandoned {
			return errAbandoned
		}
		return nil
	})
	if abandoned {
		return errAbandoned
	}
	return err
}
