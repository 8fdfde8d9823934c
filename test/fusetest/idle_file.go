// Package fusetest has a mount that does no work, to measure against.
package fusetest

import (
	"context"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// idleFile answers each read with the same buffer. Reading it costs what FUSE itself costs, which no mount can save.
type idleFile struct {
	fs.Inode
	size  int64
	bytes []byte
}

func (f *idleFile) Getattr(_ context.Context, _ fs.FileHandle, out *gofuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o444, uint64(f.size)
	return 0
}

func (f *idleFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, 0
}

func (f *idleFile) Read(_ context.Context, _ fs.FileHandle, to []byte, _ int64) (gofuse.ReadResult, syscall.Errno) {
	return gofuse.ReadResultData(f.bytes[:len(to)]), 0
}

// MountIdleFile mounts a file that is read in pieces of 1 MiB, as those of goosefs are. It is for other processes to read.
func MountIdleFile(t *testing.T, size int64) (path string, unmount func() error) {
	dir, root := t.TempDir(), new(fs.Inode)
	server, err := fs.Mount(dir, root, &fs.Options{
		MountOptions: gofuse.MountOptions{MaxWrite: 1 << 20, DisableSplice: true},
		OnAdd: func(ctx context.Context) {
			root.AddChild("file", root.NewPersistentInode(ctx, &idleFile{size: size, bytes: make([]byte, 1<<20)}, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := exec.Command("sh", "-c", `echo 1024 >/sys/class/bdi/$(mountpoint -d "$0")/read_ahead_kb`, dir).Run(); err != nil {
		t.Log("only root can raise the kernel's read-ahead:", err)
	}
	return filepath.Join(dir, "file"), server.Unmount
}
