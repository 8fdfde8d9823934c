package fuse

import (
	"testing"

	"goosefs/fuse/draft"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// What a process had of a file that it wrote may be gone with it. Programs are told, and not that all is well.
func TestWriterOfDeadProcess(t *testing.T) {
	before, now := &handles{process: 1}, &fileSystem{m: &view{Mounted: &Mounted{}, handles: &handles{process: 2}, changes: &changes{files: draft.New(nil, draft.Options{})}}}
	fh := before.addWriter(nil, false)
	if _, status := now.Write(nil, &gofuse.WriteIn{Fh: fh}, []byte("x")); status != gofuse.EIO {
		t.Errorf("write: %v", status)
	}
	if status := now.Flush(nil, &gofuse.FlushIn{Fh: fh}); status != gofuse.EIO {
		t.Errorf("close: %v", status)
	}
	if status := now.Fsync(nil, &gofuse.FsyncIn{Fh: fh}); status != gofuse.EIO {
		t.Errorf("fsync: %v", status)
	}
	if status := now.Flush(nil, &gofuse.FlushIn{Fh: before.addFile(nil, false)}); status != gofuse.OK {
		t.Errorf("close of a file that was read: %v", status)
	}
}
