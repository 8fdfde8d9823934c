package fuse

import (
	"bytes"
	"os"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestRefills(t *testing.T) {
	var r refills
	page := int64(os.Getpagesize())
	if r.reading(0, page); r.written(0, 1) {
		t.Error("a write has a page dropped though the mount has dropped none")
	}
	r.dropping(0)
	r.reading(0, 3*page)
	if r.written(3*page, 4*page) || !r.written(page+1, page+2) || r.written(page, 2*page) || !r.written(0, 1) {
		t.Error("a page is not dropped once for each read of it")
	}
	if r.dropping(0); r.written(2*page, 3*page) {
		t.Error("a page is dropped twice")
	}
	for i := range int64(2 * refillsMax) {
		r.reading(2*i*page, (2*i+1)*page)
	}
	if len(r.read) > refillsMax || !r.written(2*page, 3*page) {
		t.Errorf("of many reads %d ranges are kept, or one is forgotten", len(r.read))
	}
}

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

func TestPageChecksKeepTheirBudget(t *testing.T) {
	var c pageChecks
	now, checked := time.Now(), 0
	for range 10_000 { // opens of a file of 1 GB, within 10 s
		if now = now.Add(time.Millisecond); c.allowed(now) {
			c.charge(250_000, now)
			checked++
		}
	}
	if checked != 56 {
		t.Errorf("%d opens were checked, want 16 at once and 4 a second", checked)
	}
}
