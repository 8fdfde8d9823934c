package fuse

import (
	"errors"
	"os"
	"reflect"
	"sync"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// requestMost is more than any request takes that does not write.
const requestMost = 16 << 10

// holdPages has the kernel find memory in the buffers that it copies requests to. It takes what is missing while it copies; for a
// process that was killed meanwhile it cannot, and fails the request, which the next process would have been sent. writes says that requests
// may fill the buffers.
func holdPages(server *gofuse.Server, writes bool) error {
	pool := readPool(server)
	if pool == nil {
		return errors.New("this version of go-fuse has no pool of buffers where it is expected")
	}
	bare := pool.New
	pool.New = func() any { return touched(bare().([]byte), writes) }
	first := pool.Get() // it was there for the first request
	touched(first.([]byte), writes)
	pool.Put(first)
	return nil
}

// readPool finds a field that go-fuse does not export; nil if it is not what it was.
func readPool(server any) *sync.Pool {
	field := reflect.ValueOf(server).Elem().FieldByName("readPool")
	if !field.IsValid() || field.Type() != reflect.TypeFor[sync.Pool]() {
		return nil
	}
	pool := (*sync.Pool)(field.Addr().UnsafePointer())
	if pool.New == nil {
		return nil
	}
	if _, buffers := pool.New().([]byte); !buffers {
		return nil
	}
	return pool
}

func touched(buffer []byte, whole bool) []byte {
	used := buffer
	if !whole {
		used = buffer[:min(len(buffer), requestMost)]
	}
	for at := 0; at < len(used); at += os.Getpagesize() {
		used[at] = 0
	}
	used[len(used)-1] = 0 // it need not begin at a page
	return buffer
}
