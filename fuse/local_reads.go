package fuse

import (
	"os"

	"goosefs/client"

	"golang.org/x/sys/unix"
)

// localReadCounter is the ability of a [Tree] to count bytes that were read from the disk of a worker on this host.
type localReadCounter interface{ CountLocalRead(bytes int64) }

// countPassthrough counts a file that the kernel read itself, when it is closed. Nobody tells how much of it was read: the
// estimate is what the kernel's page cache holds of it, or did lately, which is all of a small file that was read once.
func (h *handle) countPassthrough() {
	if counter, able := h.n.m.localReads.(interface{ CountPassthrough(bytes int64) }); able {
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
