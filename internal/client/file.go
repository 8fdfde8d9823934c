package client

import (
	"cmp"
	"context"
	"io/fs"
	"path"
	"sync"
	"syscall"

	"goosefs/internal/client/reader"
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
