package fuse

import (
	"iter"
	"time"

	"goosefs/latency"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// timedFileSystem counts how long the answers to the kernel take. What the kernel does not wait for is not counted.
type timedFileSystem struct {
	*fileSystem
	lookup, getAttr, open, read, openDir, readDir, readLink, getXAttr, statFS *latency.Histogram
	create, write, flush, fsync, setAttr, mkdir, rename, unlink, rmdir        *latency.Histogram
}

func newTimed(s *fileSystem, took *latency.ByName) *timedFileSystem {
	return &timedFileSystem{s, took.Of("lookup"), took.Of("getattr"), took.Of("open"), took.Of("read"), took.Of("opendir"),
		took.Of("readdir"), took.Of("readlink"), took.Of("getxattr"), took.Of("statfs"),
		took.Of("create"), took.Of("write"), took.Of("flush"), took.Of("fsync"), took.Of("setattr"),
		took.Of("mkdir"), took.Of("rename"), took.Of("unlink"), took.Of("rmdir")}
}

// Latencies yields how long the answers to the kernel took, by operation.
func (m *Mounted) Latencies() iter.Seq2[string, latency.Distribution] { return m.took.All() }

func since(began time.Time, h *latency.Histogram) { h.Observe(time.Since(began)) }

func (s *timedFileSystem) Lookup(cancel <-chan struct{}, header *gofuse.InHeader, name string, out *gofuse.EntryOut) gofuse.Status {
	defer since(time.Now(), s.lookup)
	return s.fileSystem.Lookup(cancel, header, name, out)
}

func (s *timedFileSystem) GetAttr(cancel <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	defer since(time.Now(), s.getAttr)
	return s.fileSystem.GetAttr(cancel, in, out)
}

func (s *timedFileSystem) Open(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	defer since(time.Now(), s.open)
	return s.fileSystem.Open(cancel, in, out)
}

func (s *timedFileSystem) Read(cancel <-chan struct{}, in *gofuse.ReadIn, buf []byte) (gofuse.ReadResult, gofuse.Status) {
	defer since(time.Now(), s.read)
	return s.fileSystem.Read(cancel, in, buf)
}

func (s *timedFileSystem) OpenDir(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	defer since(time.Now(), s.openDir)
	return s.fileSystem.OpenDir(cancel, in, out)
}

func (s *timedFileSystem) ReadDir(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	defer since(time.Now(), s.readDir)
	return s.fileSystem.ReadDir(cancel, in, out)
}

func (s *timedFileSystem) ReadDirPlus(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	defer since(time.Now(), s.readDir)
	return s.fileSystem.ReadDirPlus(cancel, in, out)
}

func (s *timedFileSystem) Readlink(cancel <-chan struct{}, header *gofuse.InHeader) ([]byte, gofuse.Status) {
	defer since(time.Now(), s.readLink)
	return s.fileSystem.Readlink(cancel, header)
}

func (s *timedFileSystem) GetXAttr(cancel <-chan struct{}, header *gofuse.InHeader, attr string, dest []byte) (uint32, gofuse.Status) {
	defer since(time.Now(), s.getXAttr)
	return s.fileSystem.GetXAttr(cancel, header, attr, dest)
}

func (s *timedFileSystem) StatFs(cancel <-chan struct{}, header *gofuse.InHeader, out *gofuse.StatfsOut) gofuse.Status {
	defer since(time.Now(), s.statFS)
	return s.fileSystem.StatFs(cancel, header, out)
}

func (s *timedFileSystem) Create(cancel <-chan struct{}, in *gofuse.CreateIn, name string, out *gofuse.CreateOut) gofuse.Status {
	defer since(time.Now(), s.create)
	return s.fileSystem.Create(cancel, in, name, out)
}

func (s *timedFileSystem) Write(cancel <-chan struct{}, in *gofuse.WriteIn, data []byte) (uint32, gofuse.Status) {
	defer since(time.Now(), s.write)
	return s.fileSystem.Write(cancel, in, data)
}

func (s *timedFileSystem) Flush(cancel <-chan struct{}, in *gofuse.FlushIn) gofuse.Status {
	defer since(time.Now(), s.flush)
	return s.fileSystem.Flush(cancel, in)
}

func (s *timedFileSystem) Fsync(cancel <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	defer since(time.Now(), s.fsync)
	return s.fileSystem.Fsync(cancel, in)
}

func (s *timedFileSystem) SetAttr(cancel <-chan struct{}, in *gofuse.SetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	defer since(time.Now(), s.setAttr)
	return s.fileSystem.SetAttr(cancel, in, out)
}

func (s *timedFileSystem) Mkdir(cancel <-chan struct{}, in *gofuse.MkdirIn, name string, out *gofuse.EntryOut) gofuse.Status {
	defer since(time.Now(), s.mkdir)
	return s.fileSystem.Mkdir(cancel, in, name, out)
}

func (s *timedFileSystem) Rename(cancel <-chan struct{}, in *gofuse.RenameIn, oldName, newName string) gofuse.Status {
	defer since(time.Now(), s.rename)
	return s.fileSystem.Rename(cancel, in, oldName, newName)
}

func (s *timedFileSystem) Unlink(cancel <-chan struct{}, header *gofuse.InHeader, name string) gofuse.Status {
	defer since(time.Now(), s.unlink)
	return s.fileSystem.Unlink(cancel, header, name)
}

func (s *timedFileSystem) Rmdir(cancel <-chan struct{}, header *gofuse.InHeader, name string) gofuse.Status {
	defer since(time.Now(), s.rmdir)
	return s.fileSystem.Rmdir(cancel, header, name)
}
