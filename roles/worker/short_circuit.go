package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"

	"golang.org/x/sync/semaphore"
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
