package fuse

import (
	"sync"

	"goosefs/draft"
	"goosefs/fuse/internal/authors"
)

// handles are the open files and directories of this process, by the numbers that the kernel calls them. A number says which process
// gave it, and whether the kernel reads the file itself. Those of earlier processes mean nothing here but that: a file is read
// without a handle then, and a directory is opened again.
type handles struct {
	process uint64 // which one of the mount this is, from 1

	mu      sync.RWMutex
	last    uint64
	files   map[uint64]*handle
	writers map[uint64]writeHandle
	dirs    map[uint64]*dirHandle
}

type writeHandle struct {
	file    *draft.File
	authors *authors.Set
}

const (
	handleProcess = 48      // bits before the number of the process
	handlePassed  = 1 << 40 // the kernel reads the file itself
	handleWritten = 1 << 41 // the file is open for writing
	handleDirect  = 1 << 42 // and bypasses the kernel's pages
)

func newHandles(process uint64) *handles {
	return &handles{process: process, files: make(map[uint64]*handle), writers: make(map[uint64]writeHandle), dirs: make(map[uint64]*dirHandle)}
}

func (h *handles) addFile(f *handle, passed bool) (number uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last++
	number = h.process<<handleProcess | h.last
	if passed {
		number |= handlePassed
	}
	h.files[number] = f
	return number
}

// file gives an open file; nil: another process opened it, or it is read without being open.
func (h *handles) file(number uint64) *handle {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.files[number]
}

func (h *handles) removeFile(number uint64) *handle {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.files[number]
	delete(h.files, number)
	return f
}

func (h *handles) addDir(d *dirHandle) (number uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last++
	number = h.process<<handleProcess | h.last
	h.dirs[number] = d
	return number
}

// dir gives an open directory. One that another process opened is opened again, by open.
func (h *handles) dir(number uint64, open func() *dirHandle) *dirHandle {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dirs[number] == nil {
		h.dirs[number] = open()
	}
	return h.dirs[number]
}

// hasDir says whether a directory is open.
func (h *handles) hasDir(n node) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, d := range h.dirs {
		if d.n == n {
			return true
		}
	}
	return false
}

func (h *handles) removeDir(number uint64) *dirHandle {
	h.mu.Lock()
	defer h.mu.Unlock()
	d := h.dirs[number]
	delete(h.dirs, number)
	return d
}

// addWriter is for a file that is open for writing.
func (h *handles) addWriter(f *draft.File, direct bool) (number uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last++
	number = h.process<<handleProcess | handleWritten | h.last
	if direct {
		number |= handleDirect
	}
	h.writers[number] = writeHandle{f, &authors.Set{}}
	return number
}

// writer returns a file that is open for writing; zero: it is not, or another process opened it.
func (h *handles) writer(number uint64) writeHandle {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.writers[number]
}

func (h *handles) removeWriter(number uint64) *draft.File {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.writers[number].file
	delete(h.writers, number)
	return f
}
