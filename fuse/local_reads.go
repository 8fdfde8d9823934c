package fuse

import (
	"os"

	"goosefs/internal/client"

	"golang.org/x/sys/unix"
)

// passthroughCounter is the ability of a [Tree] to count bytes that the kernel has read from a worker's file.
type passthroughCounter interface{ CountPassthrough(bytes int64) }

// countPassthrough counts a file that the kernel read itself, when it is closed. Nobody tells how much of it was read: the
// estimate is what the kernel's page cache holds of it, or did lately, which is all of a small file that was read once.
func (h *handle) countPassthrough() {
	if counter := h.n.m.passthroughs; counter != nil {
		bytes, stat := h.opened.Length, unix.Cachestat_t{}
		if unix.Cachestat(uint(h.direct.file.Fd()), &unix.CachestatRange{}, &stat, 0) == nil {
			bytes = min(bytes, int64(stat.Cache+stat.Evicted)*int64(os.Getpagesize()))
		}
		counter.CountPassthrough(bytes)
	}
}

// useNoter is the ability of a [Tree] to tell workers of reads that they did not see.
type useNoter interface{ NoteUse(info client.Info) }

// noteUse is for a file that is being closed.
func (h *handle) noteUse() {
	if h.n.m.uses != nil && h.direct == nil && h.reader.Load() == nil { // all bytes came from the kernel's pages
		h.n.m.uses.NoteUse(*h.opened)
	}
}
