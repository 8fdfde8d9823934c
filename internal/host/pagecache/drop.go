package pagecache

import (
	"os"
	"sync"
	"time"

	"goosefs/internal/extent"

	"golang.org/x/sys/unix"
)

const (
	dropAfter    = 5 * time.Second // the kernel's own interval of write-back
	mostDropping = 128             // files, each of which takes a descriptor
	mostRanges   = 1024            // of one file
)

// Dropper takes ranges of files out of the page cache, once a reader has its own copy of them.
//
// Bytes that a worker has just fetched are in the page cache, and only the pages that the disk has can leave it. So ranges are collected for
// a while, and then one goroutine writes them out and drops them: no reader waits for the disk. Ranges beyond the limits stay until the
// kernel needs the memory. The zero value is ready for use, and safe for concurrent use.
type Dropper struct {
	mu      sync.Mutex
	files   map[*os.File]*copied // by the caller's descriptor
	running bool                 // a round is due or under way
}

// copied is what a reader has of a file.
type copied struct {
	file   *os.File // a descriptor without the caller's lock
	ranges extent.Spans
}

// Add notes a range that the caller has read. The file may be closed at any time.
func (d *Dropper) Add(file *os.File, off, n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.files[file]
	if c == nil && len(d.files) < mostDropping {
		if d.files == nil {
			d.files = map[*os.File]*copied{}
		}
		c = &copied{file: reopen(file, 0)}
		d.files[file] = c
	}
	if c != nil && len(c.ranges) < mostRanges {
		c.ranges = c.ranges.Add(off, off+n)
	}
	if !d.running {
		d.running = true
		time.AfterFunc(dropAfter, d.round)
	}
}

// round drops all that has been collected.
func (d *Dropper) round() {
	d.mu.Lock()
	files := d.files
	d.files = nil
	d.mu.Unlock()
	for _, c := range files {
		c.drop()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running = len(d.files) > 0; d.running {
		time.AfterFunc(dropAfter, d.round)
	}
}

// drop is only advice, so it has no errors. The owner of the file still hears of a write that has failed, by its own descriptor.
func (c *copied) drop() {
	defer c.file.Close() // nil is fine
	_ = control(c.file, func(fd int) error {
		for _, r := range c.ranges {
			for at := r.From; at < r.To; at += WriteStep {
				_ = unix.SyncFileRange(fd, at, min(WriteStep, r.To-at), unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
			}
			_ = unix.Fadvise(fd, r.From, r.To-r.From, unix.FADV_DONTNEED)
		}
		return nil
	})
}

// WriteStep is how many bytes of a large file are handed to a disk at once. A sync of a journal on that disk waits for all that is queued.
const WriteStep = 2 << 20
