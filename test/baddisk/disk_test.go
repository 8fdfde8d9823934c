package baddisk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"goosefs/test/isolate"
	"goosefs/test/need"
	"goosefs/test/rolestest"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	deviceEnv = "GOOSEFS_TEST_DEVICE"
	diskSize  = 200 << 20
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(deviceEnv); dir != "" {
		serveDevice(dir)
		return
	}
	rolestest.UseSmallJournals()
	os.Exit(isolate.Run(m))
}

// device shows an image as a file. Reads fail at the offset that the link "bad" names, also after a write.
type device struct {
	fs.Inode
	dir   string
	image *os.File
}

// serveDevice runs in a process of its own, because page faults of the test wait for it. It ends with its input.
func serveDevice(dir string) {
	image, err := os.OpenFile(dir+"/image", os.O_RDWR, 0)
	root := new(fs.Inode)
	if err == nil {
		_, err = fs.Mount(dir+"/fuse", root, &fs.Options{MountOptions: fuse.MountOptions{DirectMount: true, AllowOther: true}, OnAdd: func(ctx context.Context) {
			root.AddChild("device", root.NewPersistentInode(ctx, &device{dir: dir, image: image}, fs.StableAttr{}), false)
		}})
	}
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println()
	io.Copy(io.Discard, os.Stdin)
}

func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Size = diskSize
	return 0
}

func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

func (d *device) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	text, _ := os.Readlink(d.dir + "/bad")
	if bad, err := strconv.ParseInt(text, 10, 64); err == nil && off <= bad && bad < off+int64(len(p)) {
		return nil, syscall.EIO
	}
	n, err := d.image.ReadAt(p, off)
	return fuse.ReadResultData(p[:n]), fs.ToErrno(err)
}

func (d *device) Write(_ context.Context, _ fs.FileHandle, p []byte, off int64) (uint32, syscall.Errno) {
	n, err := d.image.WriteAt(p, off)
	return uint32(n), fs.ToErrno(err)
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// disk is a file system on a device.
type disk struct{ dir, mountPoint string }

func mountDisk(t *testing.T, at string) disk {
	need.Installed(t, "mkfs.ext4", "mount")
	run := func(args ...string) {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/image", nil, 0o600), os.Truncate(dir+"/image", diskSize), os.Mkdir(dir+"/fuse", 0o700))
	run("mkfs.ext4", "-q", "-b", "4096", "-O", "^has_journal", dir+"/image")
	server := exec.Command("/proc/self/exe")
	server.Env, server.Stderr = append(os.Environ(), deviceEnv+"="+dir), os.Stderr
	in, inErr := server.StdinPipe()
	out, outErr := server.StdoutPipe()
	must(t, inErr, outErr, server.Start())
	t.Cleanup(func() { must(t, unix.Unmount(dir+"/fuse", unix.MNT_DETACH), in.Close(), server.Wait()) })
	_, err := out.Read(make([]byte, 1))
	must(t, err)
	run("mount", "-o", "loop", dir+"/fuse/device", at)
	t.Cleanup(func() { must(t, unix.Unmount(at, unix.MNT_DETACH)) })
	return disk{dir, at}
}

// spoil makes the sector with some bytes unreadable. It returns the file that has them.
func (d disk) spoil(t *testing.T, mark []byte) (path string) {
	path, off := d.find(t, mark)
	must(t, os.Symlink(strconv.Itoa(off), d.dir+"/bad"))
	return path
}

// rot flips a bit of some bytes, below the file system.
func (d disk) rot(t *testing.T, mark []byte) {
	_, off := d.find(t, mark)
	f, err := os.OpenFile(d.dir+"/image", os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte{mark[0] ^ 1}, int64(off))
	must(t, err, f.Close())
}

// find empties the page cache. It returns the file that has some bytes, and where they are on the device.
func (d disk) find(t *testing.T, mark []byte) (path string, at int) {
	must(t, filepath.WalkDir(d.mountPoint, func(p string, _ os.DirEntry, err error) error {
		f, openErr := os.Open(p)
		if openErr != nil {
			return errors.Join(err, openErr)
		}
		defer f.Close()
		if data, _ := io.ReadAll(f); bytes.Contains(data, mark) {
			path = p
		}
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	}))
	f, err := os.Open(d.dir + "/image")
	must(t, err)
	defer f.Close()
	for off, buf := 0, make([]byte, 1<<20); off < diskSize; off += len(buf) {
		_, err := io.ReadFull(f, buf)
		if i := bytes.Index(buf, mark); i >= 0 {
			must(t, err)
			return path, off + i
		}
	}
	t.Fatal("the bytes are not on the disk")
	return "", 0
}

func (d disk) heal(t *testing.T) { must(t, os.Remove(d.dir+"/bad")) }
