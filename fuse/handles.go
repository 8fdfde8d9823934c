package fuse

import (
	"sync/atomic"

	"goosefs/fuse/draft"
)

// handles are the open files and directories of this process, by the numbers that the kernel calls them. A number says which process
// gave it, and whether the kernel reads the file itself. Those of earlier processes mean nothing here but that: a file is read
// without a handle then, and a directory is opened again.
type handles struct {
	process uint64 // which one of the mount this is, from 1

	last    atomic.Uint64
	files   lockedMap[uint64, *handle]     // nil: another process opened it, or it is read without being open
	writers lockedMap[uint64, writeHandle] // zero: it is not open for writing, or another process opened it
	dirs    lockedMap[uint64, *dirHandle]
	opened  lockedCounts[uint64] // of dirs, by node
}

type writeHandle struct {
	file    *draft.File
	authors *authorSet
}

const (
	handleProcess = 48      // bits before the number of the process
	handlePassed  = 1 << 40 // the kernel reads the file itself
	handleWritten = 1 << 41 // the file is open for writing
	handleDirect  = 1 << 42 // and bypasses the kernel's pages
	handleCounted = 1 << 43 // the directory counts in the shared memory, see places.go
)

func (h *handles) addFile(f *handle, passed bool) (number uint64) {
	number = h.process<<handleProcess | h.last.Add(1)
	if passed {
		number |= handlePassed
	}
	h.files.set(number, f)
	return number
}

func (h *handles) addDir(d *dirHandle) (number uint64) {
	number = h.process<<handleProcess | handleCounted | h.last.Add(1)
	h.dirs.set(number, d)
	h.opened.add(d.n.id, 1)
	return number
}

// dropDir removes a directory, and returns it; nil if this process has not seen it.
func (h *handles) dropDir(number uint64) *dirHandle {
	d := h.dirs.drop(number)
	if d != nil {
		h.opened.add(d.n.id, -1)
	}
	return d
}

// dir gives an open directory. One that another process opened is opened again, by open.
func (h *handles) dir(number uint64, open func() *dirHandle) *dirHandle {
	return h.dirs.change(number, func(d **dirHandle) {
		if *d == nil {
			*d = open()
			h.opened.add((*d).n.id, 1)
		}
	})
}

// hasDir says whether a directory is open.
func (h *handles) hasDir(n node) bool { return h.opened.of(n.id) > 0 }

// addWriter is for a file that is open for writing.
func (h *handles) addWriter(f *draft.File, direct bool) (number uint64) {
	number = h.process<<handleProcess | handleWritten | h.last.Add(1)
	if direct {
		number |= handleDirect
	}
	h.writers.set(number, writeHandle{f, &authorSet{}})
	return number
}
