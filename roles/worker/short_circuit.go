package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/ufs"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

const (
	shortCircuitConns = 64               // mounts and programs that are connected at once
	shortCircuitIdle  = 10 * time.Minute // a connection on which nothing is asked is closed
)

// shortCircuit serves short-circuit reads: over a unix socket it passes file descriptors of cached files to programs on
// this host, which then read from the disk directly. If the socket cannot be created, the worker still serves reads over
// the network.
type shortCircuit struct {
	worker *Worker
	on     *net.UnixListener
	path   string
	conns  *semaphore.Weighted
}

// startShortCircuit starts to listen. It returns nil if no socket is configured or the socket cannot be created.
func (w *Worker) startShortCircuit() *shortCircuit {
	path := w.options.Socket
	if path == "" {
		return nil
	}
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	h := &shortCircuit{worker: w, path: path, conns: semaphore.NewWeighted(shortCircuitConns)}
	if err == nil {
		h.on, err = wire.ListenHandouts(path)
	}
	if err != nil {
		w.log.Warn("short-circuit reads are off: mounts on this host read over the network", "socket", path, "err", err)
		return nil
	}
	w.wg.Go(h.serve)
	return h
}

// socket returns the path of the socket, or "" if short-circuit reads are off.
func (w *Worker) socket() string {
	if w.shortCircuit == nil {
		return ""
	}
	return w.shortCircuit.path
}

// close closes the listener. Connections end with the worker's context.
func (h *shortCircuit) close() {
	h.on.Close()
	os.Remove(h.path)
}

func (h *shortCircuit) serve() {
	for {
		conn, err := h.on.AcceptUnix()
		if errors.Is(err, net.ErrClosed) || h.worker.ctx.Err() != nil {
			return
		}
		if err != nil { // out of descriptors, for example
			ufs.Sleep(h.worker.ctx, reportPause)
			continue
		}
		if !h.accepts(conn) {
			conn.Close()
			continue
		}
		h.worker.wg.Go(func() {
			defer h.conns.Release(1)
			h.serveConn(conn)
		})
	}
}

// accepts reports whether a connection is allowed: only root and the worker's own user may connect, because file
// descriptors bypass the permissions of the namespace. It also limits the number of connections.
func (h *shortCircuit) accepts(conn *net.UnixConn) bool {
	uid, err := wire.Peer(conn)
	if err != nil || uid != 0 && int(uid) != os.Geteuid() {
		h.worker.log.Warn("short-circuit connection refused: only root and the worker's own user may connect", "uid", uid, "err", err)
		return false
	}
	return h.conns.TryAcquire(1)
}

// serveConn answers the requests of a connection, one after another, until it ends.
func (h *shortCircuit) serveConn(conn *net.UnixConn) {
	defer context.AfterFunc(h.worker.ctx, func() { conn.Close() })()
	defer conn.Close()
	for {
		conn.SetDeadline(time.Now().Add(shortCircuitIdle))
		var req clusterpb.HandoutRequest
		lent, err := wire.ReceivePacket(conn, &req)
		if err != nil {
			if !errors.Is(err, io.EOF) && h.worker.ctx.Err() == nil {
				h.worker.log.Debug("short-circuit connection ended", "err", err)
			}
			return
		}
		reply, f := h.answer(conn, &req, lent)
		lent.Close() // nil is fine
		err = wire.SendPacket(conn, reply, f)
		f.Close() // the other end has its own by now
		if err != nil {
			return
		}
	}
}

// answer answers one request. lent is the descriptor that came with it, if any.
func (h *shortCircuit) answer(conn *net.UnixConn, req *clusterpb.HandoutRequest, lent *os.File) (*clusterpb.HandoutReply, *os.File) {
	w := h.worker
	w.counts.socketRequests.Add(1)
	w.membership.switching.RLock()
	defer w.membership.switching.RUnlock()
	if req.GetClusterId() == "" || !w.cache.InCluster(req.GetClusterId()) {
		return &clusterpb.HandoutReply{Refused: "the worker belongs to another cluster", Foreign: true}, nil
	}
	if req.GetStore() != nil {
		if err := w.storeBlock(conn, req.GetStore(), lent); err != nil {
			return &clusterpb.HandoutReply{Refused: err.Error()}, nil
		}
		return &clusterpb.HandoutReply{Stored: true}, nil
	}
	if req.GetPack() != nil {
		return w.answerPack(req.GetPack())
	}
	if req.GetLength() > 0 {
		return h.openRange(req)
	}
	id := w.cachedAs(req.GetFileId())
	f, err := w.cache.OpenShared(id)
	if info, _ := w.cache.Info(id); err == blockcache.ErrUntrusted && w.cache.CachedBytes(id) < info.Length {
		err = blockcache.ErrPartial
	}
	if err != nil {
		return &clusterpb.HandoutReply{
			Refused: w.refusal(req.GetFileId(), err), Later: errors.Is(err, blockcache.ErrUnverified),
			Partial: errors.Is(err, blockcache.ErrPartial) || errors.Is(err, blockcache.ErrMiss), WorkerId: w.ID(),
			Held: err == blockcache.ErrUntrusted,
		}, nil
	}
	w.counts.shortCircuits.Add(1)
	return &clusterpb.HandoutReply{Here: true}, f
}

// cachedAs returns the id under which the cache has a file: its own, or that of its only block.
func (w *Worker) cachedAs(file int64) int64 {
	if block, whole := w.oneBlock(file); whole && !w.cache.Has(file) {
		return block
	}
	return file
}

// oneBlock returns the block that holds all of a file that a client wrote, if there is one.
func (w *Worker) oneBlock(file int64) (block int64, whole bool) {
	block = wire.BlockID(file, 0)
	if blocks := w.writtenBlocks.of(file); len(blocks) != 1 || blocks[0] != block {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(w.ctx, rangeTimeout)
	defer cancel()
	src, err := w.sources.of(ctx, file)
	info, known := w.cache.Info(block)
	return block, err == nil && known && !src.GetWriting() && src.GetLength() == info.Length
}

// refusal explains to a user why the worker returns no descriptor of a file.
func (w *Worker) refusal(id int64, err error) string {
	info, known := w.cache.Info(id)
	switch {
	case errors.Is(err, blockcache.ErrPartial) && known && info.Length > 0:
		return fmt.Sprintf("the worker on this host has cached %d%% of the file", int(100*float64(w.cache.CachedBytes(id))/float64(info.Length)))
	case errors.Is(err, blockcache.ErrMiss):
		return "the worker on this host has not cached the file"
	case errors.Is(err, blockcache.ErrUnverified):
		return "the worker on this host has cached the file but not verified it yet"
	case errors.Is(err, blockcache.ErrUntrusted):
		return "the file is on a disk, and goosefs.worker.unverified.reads.enabled is false"
	case errors.Is(err, blockcache.ErrTooMany):
		return "the worker on this host has reached its limit of files that are open for short-circuit reads"
	}
	return err.Error()
}

// answerPack confirms a pack, and returns the descriptor that a client asks for.
func (w *Worker) answerPack(req *clusterpb.PackRequest) (*clusterpb.HandoutReply, *os.File) {
	id := blockcache.PackID(req.GetId())
	var f *os.File
	err := w.cache.CheckPack(id)
	switch {
	case err != nil:
	case req.GetOpen() == clusterpb.PackRequest_RECORDS:
		f, err = w.cache.OpenPack(id)
	case req.GetOpen() == clusterpb.PackRequest_INDEX:
		f, err = w.cache.OpenPackIndex(id)
	}
	switch {
	case errors.Is(err, blockcache.ErrMiss):
		return &clusterpb.HandoutReply{Refused: "the worker on this host has no such pack"}, nil
	case err != nil:
		return &clusterpb.HandoutReply{Refused: err.Error()}, nil
	case f != nil:
		w.counts.shortCircuits.Add(1)
	}
	return &clusterpb.HandoutReply{Pack: req.GetId(), Here: f != nil}, f
}

const (
	// rangeTimeout is how long a request may wait for the masters, or for the verification of cached bytes.
	rangeTimeout = time.Second
	// rangeReady is how many bytes after the requested range the reply also reports as ready, if they are.
	rangeReady = 16 << 20
)

// openRange returns a descriptor that has a cached range, or names its pack. It fetches nothing. If it refuses,
// the client reads from a stream instead and gets the reason from there.
func (h *shortCircuit) openRange(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
	w := h.worker
	if req.GetWorker() != w.address() {
		return &clusterpb.HandoutReply{Refused: "another worker listens on the socket"}, nil
	}
	id := w.cachedAs(req.GetFileId())
	if id == req.GetFileId() && len(w.writtenBlocks.of(id)) > 0 {
		return &clusterpb.HandoutReply{Refused: "a client wrote the file, so each of its blocks is a separate file in the cache"}, nil
	}
	ctx, cancel := context.WithTimeout(w.ctx, rangeTimeout)
	defer cancel()
	reply, f, err := w.openRange(ctx, id, req)
	switch {
	case err == nil:
	case errors.Is(err, blockcache.ErrMiss):
		return &clusterpb.HandoutReply{Partial: true}, nil
	case errors.Is(err, context.DeadlineExceeded):
		return &clusterpb.HandoutReply{Later: true}, nil
	default:
		return &clusterpb.HandoutReply{Refused: err.Error(), Held: err == blockcache.ErrTooMany || err == blockcache.ErrUntrusted}, nil
	}
	if f != nil {
		w.counts.shortCircuits.Add(1)
	}
	return reply, f
}

// openRange answers from the cached file with an id.
func (w *Worker) openRange(ctx context.Context, id int64, req *clusterpb.HandoutRequest) (_ *clusterpb.HandoutReply, _ *os.File, err error) {
	var x *file
	if id != req.GetFileId() {
		x = w.fills.openCached(id)
	} else if w.cache.Has(id) {
		x, err = w.fills.open(ctx, id, true)
	}
	if x == nil {
		return nil, nil, cmp.Or(err, blockcache.ErrMiss)
	}
	defer x.Cached.Release()
	off, n := req.GetOffset(), req.GetLength()
	if off < 0 || off >= x.Info.Length || n > x.Info.Length-off {
		return nil, nil, outside(req.GetFileId())
	}
	packs := req.GetReadsPacks() && id == req.GetFileId() && x.Cached.Packs()
	for {
		if packs {
			if id := x.Cached.Packed(); id != 0 {
				return &clusterpb.HandoutReply{Pack: uint64(id)}, nil, nil
			}
		}
		r, err := x.Cached.OpenSharedRange(off, min(n, rangeReady)+rangeReady, blockcache.SharedID(req.GetLent()), req.GetVerifies())
		if err == blockcache.ErrUnverified && ctx.Err() == nil {
			w.verify(x, off, n)
			continue
		}
		w.fills.Consume(x.Info.ID, off, r.Ready)
		return &clusterpb.HandoutReply{Here: r.File != nil, Ready: r.Ready, Lent: uint64(r.ID), Checksums: r.Sums}, r.File, err
	}
}

// verify reads cached bytes. The cache drops damaged ones, and the next check finds them missing.
func (w *Worker) verify(x *file, off, n int64) {
	off -= off % chunk
	buf := w.frames.Get(int(min(n, wire.MaxFrame, x.Info.Length-off)))
	defer w.frames.Put(buf)
	_, _ = x.Cached.ReadAt(*buf, off)
}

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
