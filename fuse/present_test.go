package fuse

import (
	"bytes"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestBufferForWritesIsInMemory(t *testing.T) {
	fresh, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(fresh)
	touched(fresh[os.Getpagesize()-80:len(fresh)-100], true)
	present := make([]byte, len(fresh)/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&fresh[0])), uintptr(len(fresh)), uintptr(unsafe.Pointer(&present[0])))
	if missing := bytes.IndexByte(present, 0); errno != 0 || missing >= 0 {
		t.Errorf("page %d is missing; errno %d", missing, errno)
	}
}
