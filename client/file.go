package client

import (
	"cmp"
	"context"
	"io/fs"
	"sync"
	"syscall"
)

// File is an open file: one version of it, for reading. It is safe for concurrent use.
type File struct {
	fs           *FS
	info         Info
	ctx          context.Context // ends with Close
	cancel       context.CancelFunc
	shortCircuit shortCircuit // what workers of this host lent
	checked      bool         // it borrows nothing, see [FS.OpenChecked]
	readOnce     bool         // see [File.ReadOnce]
	parts        parts        // of a patched version
	stale        sync.Once    // the masters have been told to look at the source again

	mu struct {
		sync.Mutex
		window
		jumps    jumps
		pages    map[int64]*page // by index
		fetching sync.WaitGroup  // pages
		partial  *refusal        // of the worker that would hand the file out if it held all of it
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
	x := &File{fs: f.unbound(), info: info}
	x.ctx, x.cancel = context.WithCancel(f.ctx)
	x.mu.window = newWindow(info.Length, f.cfg.ReadAhead)
	x.mu.pages = make(map[int64]*page)
	return x
}

// OpenChecked is [FS.OpenInfo] for bytes that are written somewhere again. A worker checks each of them against its checksum: none is read
// through a descriptor that a worker has lent.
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

// Close ends what is being fetched. Reads that run, and those that follow, fail with EBADF. What is missing of the file
// may come to a worker on this host afterwards, see [File.shouldFillLocked].
func (x *File) Close() error {
	x.mu.Lock()
	x.cancel()
	for _, pg := range x.mu.pages {
		x.dropLocked(pg)
	}
	clear(x.mu.pages)
	x.fs.ahead.remove(x)
	from, wanted := x.shouldFillLocked()
	x.mu.partial = nil
	x.mu.Unlock()
	x.mu.fetching.Wait()
	x.shortCircuit.close()
	x.parts.close()
	if wanted {
		x.fs.background(func(ctx context.Context) { x.requestFill(ctx, from) })
	}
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

// block is the block that holds the byte at off.
func (x *File) block(off int64) Block {
	index := off / x.info.blockSize()
	b := x.info.Block(index)
	if index < int64(len(x.info.Blocks)) && x.info.Blocks[index].ID == b.ID {
		b.Locations = x.info.Blocks[index].Locations
	}
	return b
}
