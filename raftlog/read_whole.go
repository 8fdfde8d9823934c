package raftlog

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// readWhole calls do with a file and its bytes, which are gone when it returns. A segment is 64 MiB from its first byte on: on the heap it
// would stay for as long as an idle process collects no garbage.
func readWhole(path string, do func(*os.File, []byte) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() == 0 {
		return do(f, nil)
	}
	whole, err := unix.Mmap(-1, 0, int(info.Size()), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return &os.PathError{Op: "read journal", Path: f.Name(), Err: err}
	}
	defer unix.Munmap(whole)
	n, err := io.ReadFull(io.NewSectionReader(f, 0, info.Size()), whole)
	if err != nil && err != io.ErrUnexpectedEOF && err != io.EOF {
		return err
	}
	return do(f, whole[:n])
}
