package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"sync"
	"syscall"

	"goosefs/blockcache/pack"
	"goosefs/internal/client/reader"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// File is an open file: one version of it, for reading. It is safe for concurrent use.
type File struct {
	fs           *FS
	barrier      Barrier // of the client that has opened it; nil: none
	info         Info
	ctx          context.Context // ends with Close
	cancel       context.CancelFunc
	reader       *reader.Reader
	shortCircuit shortCircuit // what workers of this host lent
	checked      bool         // it borrows nothing, see [FS.OpenChecked]
	readOnce     bool         // see [File.ReadOnce]
	parts        parts        // of a patched version
	stale        sync.Once    // the masters have been told to look at the source again

	mu struct {
		sync.Mutex
		reserved []string // addresses of the workers that may keep room for its readahead
	}
}

// Open opens the file at path for reading.
func (f *FS) Open(ctx context.Context, path string) (*File, error) {
	info, err := f.Stat(ctx, path, StatOptions{})
	if err != nil {
		return nil, err
	}
	if info.Dir {
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.EISDIR}
	}
	if info.Symlink != "" {
		return nil, linkError("open", path, info.Symlink)
	}
	return f.OpenInfo(info), nil
}

// OpenInfo opens the version of a file that info describes, without asking a master.
func (f *FS) OpenInfo(info Info) *File {
	// The id of a version is valid in all epochs of its cluster, so the file may outlive a binding.
	info.ClusterID = cmp.Or(info.ClusterID, f.binding.Name().Cluster())
	x := &File{fs: f.unbound(), barrier: f.barrier, info: info}
	x.ctx, x.cancel = context.WithCancel(f.ctx)
	x.reader = f.readers.Open(x.ctx, reader.File{Dir: path.Dir(info.Path), Length: info.Length, BlockSize: info.blockSize(), Cached: x.cached()}, workerSource{x})
	return x
}

// OpenChecked is [FS.OpenInfo] for bytes that are read only to be written somewhere again. They come by streams, which workers check. So the
// read makes no near copy, and holds no descriptor that would keep a worker from evicting the file.
func (f *FS) OpenChecked(info Info) *File {
	x := f.OpenInfo(info)
	x.checked = true
	return x
}

// ReadOnce says that the caller keeps what it reads, as a mount's kernel does. Bytes from the disk of a worker on this host then stay out of the
// page cache. It is called before the first read.
func (x *File) ReadOnce() { x.readOnce = true }

// Info is what the file was opened with.
func (x *File) Info() Info { return x.info }

// Close ends what is being fetched. Reads that run, and those that follow, fail with EBADF.
func (x *File) Close() error {
	x.cancel()
	complete := x.reader.Close() && x.readOnce // only a mount opens files directly
	x.shortCircuit.close()
	x.sendLastHints(complete)
	x.parts.close()
	return nil
}

// cached says whether workers are to keep what is read.
func (x *File) cached() bool {
	switch cfg := x.fs.cfg; {
	case cfg.Reads != 0:
		return cfg.Reads.Keeps()
	case x.info.ReadPolicy != 0:
		return x.info.ReadPolicy.Keeps()
	default:
		return !cfg.NoCache
	}
}

// block is the block that holds the byte at off, with the workers to ask for it.
func (x *File) block(off int64) Block { return x.reroute(x.placedBlock(off)) }

// placedBlock is that block with the workers that the masters named.
func (x *File) placedBlock(off int64) Block {
	index := off / x.info.blockSize()
	b := x.info.Block(index)
	if index < int64(len(x.info.Blocks)) && x.info.Blocks[index].ID == b.ID {
		b.Locations = x.info.Blocks[index].Locations
	}
	return b
}

// readPiece is how much of a read is planned at once: the first of it is here while the rest is fetched.
const readPiece = 4 << 20

// ReadAt reads into p from off, like [io.ReaderAt]: a short count comes with an error, io.EOF at the end of the file.
// All bytes are of the version that was opened; once they are not to be had any more it fails with ESTALE.
func (x *File) ReadAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	if off < 0 {
		return 0, &fs.PathError{Op: "read", Path: x.info.Path, Err: syscall.EINVAL}
	}
	if off >= x.info.Length {
		return 0, io.EOF
	}
	for piece := range slices.Chunk(p[:min(int64(len(p)), x.info.Length-off)], readPiece) {
		got, err := x.readPiece(ctx, piece, off+int64(n))
		if n += got; err != nil {
			return n, x.readError(ctx, err)
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (x *File) readPiece(ctx context.Context, p []byte, off int64) (int, error) {
	if x.info.Patched {
		if err := x.ReadParts(ctx, p, off); err == nil {
			return len(p), nil
		} else if !errors.Is(err, errPlain) {
			return 0, err
		}
	}
	return x.reader.ReadAt(ctx, p, off)
}

// View is [File.ReadAt] without a copy, for n bytes that the file has buffered in one piece; otherwise data is nil. The caller calls
// release when it has used them.
func (x *File) View(ctx context.Context, off int64, n int) (data []byte, release func()) {
	return x.reader.View(ctx, off, int64(n))
}

// WillRead says that the caller is going to read exactly n bytes from off on, in sequence. Readahead then covers that range from the first
// read on, and nothing behind it.
func (x *File) WillRead(off, n int64) { x.reader.Expect(off, n) }

// Prepare checks that the version of a file that is about to be read is readable. A small file comes whole, and waits for that read.
func (x *File) Prepare(ctx context.Context) error {
	if x.info.Length == 0 || x.Packed() {
		return nil
	}
	return x.readError(ctx, x.reader.Prepare(ctx))
}

// readError names the cause of a read that was interrupted. When the source no longer has this version, it has the masters look there once, so
// that the next open finds the new one.
func (x *File) readError(ctx context.Context, err error) error {
	switch {
	case err == nil:
	case x.ctx.Err() != nil:
		return &fs.PathError{Op: "read", Path: x.info.Path, Err: syscall.EBADF}
	case ctx.Err() != nil:
		return &fs.PathError{Op: "read", Path: x.info.Path, Err: ctx.Err()}
	case errors.Is(err, syscall.ESTALE):
		x.stale.Do(func() {
			x.fs.background(func(ctx context.Context) {
				if _, err := x.fs.Stat(ctx, x.info.Path, StatOptions{Sync: true}); err != nil {
					x.fs.cfg.Log.Debug("cannot refresh the metadata", "path", x.info.Path, "err", err)
				}
			})
		})
	}
	return err
}

// workerSource is the [reader.Source] of a file.
type workerSource struct{ *File }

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

const (
	loadPiece = 16 << 20 // how much of a block one call to a worker loads: progress is seen at this grain
	loadCalls = 4        // at once, for one file

	loadChecks = 4 // how often the masters are asked whether all of it is there
)

// Load has the workers fetch the whole file that info describes. progress, if not nil, is told how many more bytes
// are there, from several goroutines. Loading again what is there is quick. When Load returns, the masters that can be
// reached have been told of what is cached now. It fails with ENOSPC if the caches do not take all of the file, or do not
// keep it to the end.
func (f *FS) Load(ctx context.Context, info Info, progress func(bytes int64)) error {
	x := f.OpenInfo(info)
	defer x.Close()
	group, within := errgroup.WithContext(ctx)
	group.SetLimit(loadCalls)
	for off := int64(0); off < info.Length && within.Err() == nil; {
		block := x.block(off)
		piece := min(loadPiece, block.Offset+block.Length-off)
		at := off - block.Offset
		group.Go(func() error {
			err := x.load(within, block, at, piece)
			if err == nil && progress != nil {
				progress(piece)
			}
			return err
		})
		off += piece
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if ctx.Err() != nil || info.Length <= loadPiece {
		return ctx.Err()
	}
	return f.checkStillCached(ctx, info)
}

// checkStillCached says whether what was loaded piece by piece is still there at the end: what came first may have had to go for
// what came last. A master that the workers have not reached yet is asked again.
func (f *FS) checkStillCached(ctx context.Context, info Info) error {
	var now Info
	for tries := 0; tries < loadChecks; tries++ {
		if tries > 0 {
			retry.Sleep(ctx, f.cfg.RetryPauseMax)
		}
		var err error
		if now, err = f.Stat(ctx, info.Path, StatOptions{}); err != nil || now.ID != info.ID || now.Percent >= 100 {
			return err
		}
	}
	return &textError{
		text: fmt.Sprintf("only %d%% of %s stayed in the cache: the workers do not have enough free space for the whole file", now.Percent, info.Path),
		at:   &fs.PathError{Op: "load", Path: info.Path, Err: syscall.ENOSPC},
	}
}

// load has one worker fetch n bytes of the block from off.
func (x *File) load(ctx context.Context, block Block, off, n int64) error {
	req := &pb.SyncCacheRequest{BlockId: &block.ID, Offset: proto.Int64(off), Length: proto.Int64(n)}
	var full error // the answer of a worker that has no room: that others have is no help, for they are not asked when it is read
	err := x.callWorker(ctx, "load", block, func() int64 { return off }, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewBlockWorkerClient(conn).SyncCache(ctx, req)
		if answer := wire.FromStatus("load", x.info.Path, err); errors.Is(answer, syscall.ENOSPC) {
			full, err = answer, nil
		}
		return err
	})
	return cmp.Or(full, err)
}
