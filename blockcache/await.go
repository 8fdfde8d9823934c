package blockcache

import "slices"

// awaited is a range that the reader of a handle is going to read.
type awaited struct {
	by *File
	Range
}

// Await says that a reader is going to read a range, however slowly. Until the next call or the release of the handle, its blocks
// are evicted only for a write that finds no other room.
func (f *File) Await(off, n int64) {
	e := f.entry
	e.mu.Lock()
	defer e.mu.Unlock()
	var all []awaited
	if old := e.awaited.Load(); old != nil {
		all = slices.DeleteFunc(slices.Clone(*old), func(a awaited) bool { return a.by == f })
	}
	if n > 0 {
		all = append(all, awaited{f, Range{off, n}})
	}
	if len(all) == 0 {
		e.awaited.Store(nil)
	} else {
		e.awaited.Store(&all)
	}
}

// isAwaited reports whether a reader waits for bytes of the block.
func (k *block) isAwaited() bool {
	e := k.body.entry
	all, start := e.awaited.Load(), k.index*e.info.BlockSize
	return all != nil && slices.ContainsFunc(*all, func(a awaited) bool { return a.Off < start+k.length() && start < a.Off+a.Len })
}
