package fuse

import (
	"bytes"
	"os"
	"sync"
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

func TestReadPoolIsChecked(t *testing.T) {
	type server struct{ readPool sync.Pool }
	if readPool(&server{sync.Pool{New: func() any { return []byte{0} }}}) == nil {
		t.Error("a pool of buffers is not found")
	}
	for name, other := range map[string]any{
		"no field":     &struct{}{},
		"another type": &struct{ readPool *sync.Pool }{new(sync.Pool)},
		"no maker":     &server{},
		"no buffers":   &server{sync.Pool{New: func() any { return new([]byte) }}},
	} {
		if readPool(other) != nil {
			t.Errorf("%s: it is taken for the pool", name)
		}
	}
}
