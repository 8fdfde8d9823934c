package master

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/ufs"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	pieceSize    = 4 << 20 // bytes of one request to a source
	piecesAtOnce = 16
	heartbeat    = time.Second // between empty messages to a client that waits
	logEvery     = time.Minute
)

// readThrough lets the leading master serve reads from the sources while clients reach no worker.
//
// It answers a worker's ReadBlock call, and no other, so official clients can use it, too, and no credential leaves the servers. Nothing is
// cached. All reads share one rate and a bounded amount of memory, because the master has to go on answering for the namespace.
//
// Without a leader, a read-only mount serves what it knows (fuse/outage.go).
type readThrough struct {
	pb.UnimplementedBlockWorkerServer
	core   *core.Core
	source func(context.Context, *clusterpb.SourceRequest) (*clusterpb.FileSource, error) // fails unless this master leads
	pieces chan struct{}                                                                  // a token for each piece in memory
	sent   atomic.Int64

	mu     sync.Mutex
	paid   time.Time // until when the rate is used up
	logged time.Time
}

type readStream = grpc.BidiStreamingServer[pb.ReadRequest, pb.ReadResponse]

// ReadBlock sends the bytes that were asked for, as far as the block has them.
func (s *readThrough) ReadBlock(to readStream) error {
	req, err := to.Recv()
	switch {
	case err != nil && err != io.EOF:
		return err
	case s.core.Options.ReadThroughRate <= 0:
		return readFailure("this master", syscall.ENOTSUP, "goosefs.master.read.through.rate is 0")
	case req.GetBlockId() <= 0 || req.GetOffset() < 0 || req.GetLength() < 0:
		return &fs.PathError{Op: "read", Path: fmt.Sprint("block ", req.GetBlockId()), Err: syscall.EINVAL}
	}
	src, err := s.describe(to.Context(), wire.FileID(req.GetBlockId()))
	if err != nil {
		return err
	}
	off, end, err := rangeOf(src, req)
	if err != nil {
		return err
	}
	if err := to.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	go func() { // acknowledgements of official clients
		for _, err := to.Recv(); err == nil; {
			_, err = to.Recv()
		}
	}()
	if end-off > 1 { // not for a client's probe
		s.logUse(src.GetPath())
	}
	for ; off < end; off += pieceSize {
		if err := s.sendPiece(to, src, off, min(end-off, pieceSize), req.GetChunkSize()); err != nil {
			return err
		}
	}
	return nil
}

// describe finds a version that the caller may read.
func (s *readThrough) describe(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	src, err := s.source(ctx, &clusterpb.SourceRequest{FileId: file})
	if errors.Is(err, syscall.ENOENT) {
		return nil, readFailure(fmt.Sprint("file ", file), syscall.ESTALE, "it was removed or replaced")
	}
	if _, standby := wire.LeaderHint(err); standby {
		return nil, err
	}
	if refused := s.core.Rights.AllowRead(ctx, file); refused != nil { // first, because other errors name the path
		return nil, refused
	}
	if err == nil && len(src.GetContent()) == 0 && (!src.GetPersisted() || len(src.GetPatched()) > 0) {
		err = readFailure(src.GetPath(), syscall.ENODATA, "it is not in the under file system, so only a worker can have it")
	}
	return src, err
}

// rangeOf is the part of the file that a request is for. Official clients ask for more than the last block has.
func rangeOf(src *clusterpb.FileSource, req *pb.ReadRequest) (off, end int64, err error) {
	index, size := wire.BlockIndex(req.GetBlockId()), src.GetBlockSize()
	if size <= 0 || index > 0 && index > (src.GetLength()-1)/size {
		return 0, 0, &fs.PathError{Op: "read", Path: src.GetPath(), Err: syscall.ERANGE}
	}
	length := min(size, src.GetLength()-index*size)
	off = min(req.GetOffset(), length)
	return index*size + off, index*size + off + min(req.GetLength(), length-off), nil
}

// sendPiece sends nothing of a piece before the source has proven the version of all of it.
func (s *readThrough) sendPiece(to readStream, src *clusterpb.FileSource, off, n, frame int64) error {
	ctx := to.Context()
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	alive := func() { _ = to.Send(&pb.ReadResponse{Chunk: &pb.Chunk{}}) } // a failure ends ctx
	for waits := true; waits; {
		select {
		case s.pieces <- struct{}{}:
			waits = false
		case <-tick.C:
			alive()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer func() { <-s.pieces }()
	data, fetched := make([]byte, n), make(chan error, 1)
	go func() { fetched <- s.fetch(ctx, src, data, off) }()
	for waits := true; waits; {
		select {
		case err := <-fetched:
			if err != nil {
				return err
			}
			waits = false
		case <-tick.C:
			alive()
		}
	}
	if frame <= 0 || frame > wire.MaxFrame {
		frame = wire.MaxFrame
	}
	for at := int64(0); at < n; at += frame {
		part := data[at:min(n, at+frame)]
		s.sent.Add(int64(len(part)))
		if err := to.Send(&pb.ReadResponse{Chunk: &pb.Chunk{Data: part}}); err != nil {
			return err
		}
	}
	return nil
}

// fetch waits for the rate, and fills p. It looks once more for a file that is gone, because that may have been renamed.
func (s *readThrough) fetch(ctx context.Context, src *clusterpb.FileSource, p []byte, off int64) error {
	if !retry.Sleep(ctx, s.reserve(len(p))) {
		return ctx.Err()
	}
	gone := func(err error) bool { return errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ESTALE) }
	err := s.read(ctx, src, p, off)
	if gone(err) {
		if src, err = s.describe(ctx, src.GetFileId()); err != nil {
			return err
		}
		err = s.read(ctx, src, p, off)
	}
	switch {
	case err == nil || ctx.Err() != nil:
		return ctx.Err()
	case gone(err):
		return readFailure(src.GetPath(), syscall.ESTALE, "file changed in UFS since open")
	case errors.Is(err, syscall.EACCES):
		return readFailure(src.GetPath(), syscall.EACCES, err.Error())
	}
	return readFailure(src.GetPath(), syscall.EIO, fmt.Sprintf("cannot read from the under file system %s: %v", secrets.MaskURI(src.GetUfs()), err))
}

func (s *readThrough) read(ctx context.Context, src *clusterpb.FileSource, p []byte, off int64) error {
	if content := src.GetContent(); int64(len(content)) >= off+int64(len(p)) {
		copy(p, content[off:])
		return nil
	}
	mounts := s.core.Store.Mounts()
	i := slices.IndexFunc(mounts, func(mount metastore.Mount) bool { return mount.ID == src.GetMountId() })
	if i < 0 {
		return syscall.ESTALE
	}
	source, err := s.core.Sources.Get(mounts[i])
	if err != nil {
		return err
	}
	return source.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
		r, err := u.Open(ctx, src.GetName(), ufs.Version(src.GetVersion()), off, int64(len(p)))
		if err != nil {
			return err
		}
		defer r.Close()
		rest := filler{p}
		if _, err := io.Copy(&rest, r); err != nil { // to the end, which proves the bytes
			return err
		}
		if len(rest.p) > 0 {
			return io.ErrUnexpectedEOF
		}
		return nil
	})
}

// filler writes into what is left of a buffer.
type filler struct{ p []byte }

func (f *filler) Write(p []byte) (int, error) {
	n := copy(f.p, p)
	f.p = f.p[n:]
	if n < len(p) {
		return n, io.ErrShortWrite
	}
	return n, nil
}

// reserve takes the time that n bytes need, and returns how far away its beginning is.
func (s *readThrough) reserve(n int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	wait := max(0, s.paid.Sub(now))
	s.paid = now.Add(wait + time.Duration(float64(n)/float64(s.core.Options.ReadThroughRate)*float64(time.Second)))
	return wait
}

func (s *readThrough) logUse(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.logged) >= logEvery {
		s.logged = time.Now()
		s.core.Log.Warn("serving reads from the source for clients that reach no worker", "path", path, "bytes_so_far", s.sent.Load())
	}
}

func readFailure(path string, errno syscall.Errno, why string) error {
	return &fs.PathError{Op: "read", Path: path, Err: &ufs.Reason{Errno: errno, Text: why}}
}
