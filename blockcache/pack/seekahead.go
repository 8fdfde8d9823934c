package pack

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	seekWindow = 8 << 20   // bytes that are read at once: some seven times what a seek costs
	step       = 128 << 10 // of a piece of advice that the kernel follows on any device; it may drop the rest
	request    = 1 << 20   // that it follows on most
	neighbors  = 6         // earlier reads within a window, from which on more are expected
	recent     = 256       // reads and windows that are remembered

	seekTime  = 3 * time.Millisecond
	leastRate = 100 << 20 // bytes a second
	slowScore = 16        // a slow read adds two, a fast one takes off one
	slowFor   = time.Minute
)

// SeekAhead watches the reads of one disk, and reads ahead once they prove slow. The zero value is ready. It is safe for concurrent use.
//
// It turns reads that lie close together into large ones. The kernel's readahead needs reads in exact order, and its window takes less
// time than a seek. So neighbors in a pack, which arrive in rough order, would cost a seek each, and several streams would keep the head
// moving between them.
type SeekAhead struct {
	score    atomic.Int32
	lastSlow atomic.Pointer[time.Time] // the end of the last slow read that counted
	until    atomic.Pointer[time.Time]

	queue sync.Mutex // held while windows are submitted, so that they reach the disk one after the other

	mu             sync.Mutex // never held with queue
	reads, windows ring
}

// filePosition is an offset in a file.
type filePosition struct{ file, off int64 }

// ring holds the latest distinct places.
type ring struct {
	places []filePosition
	next   int
}

// add reports whether the place is new.
func (r *ring) add(p filePosition) bool {
	switch {
	case slices.Contains(r.places, p):
		return false
	case len(r.places) < recent:
		r.places = append(r.places, p)
	default:
		r.places[r.next], r.next = p, (r.next+1)%recent
	}
	return true
}

// Slow reports whether the disk has lately made readers wait as a hard disk does.
func (d *SeekAhead) Slow() bool {
	until := d.until.Load()
	return until != nil && time.Now().Before(*until)
}

// Took notes the duration of a read that has just ended. A hard disk ends one read for each seek. Slow reads that end together were held
// up by something else, such as busy processors, and count once.
func (d *SeekAhead) Took(bytes int, took time.Duration) {
	if took < seekTime+time.Duration(bytes)*time.Second/leastRate {
		if d.score.Load() > 0 {
			d.score.Add(-1)
		}
		return
	}
	now, last := time.Now(), d.lastSlow.Load()
	if last != nil && now.Sub(*last) < seekTime || !d.lastSlow.CompareAndSwap(last, &now) || d.score.Add(2) < slowScore {
		return
	}
	d.score.Store(0)
	d.until.Store(new(now.Add(slowFor)))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.windows = ring{} // they may have left the page cache
}

// Before is called before a read at an offset of a file, which id tells from the others. It ignores a file without a descriptor.
func (d *SeekAhead) Before(file io.ReaderAt, id, off int64) {
	conn, ok := file.(syscall.Conn)
	if !ok {
		return
	}
	from, to := d.plan(filePosition{id, off})
	if from == to {
		return
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}
	d.queue.Lock()
	defer d.queue.Unlock()
	_ = raw.Control(func(fd uintptr) { // the read reports what is wrong
		for ; from < to; from += step {
			_ = unix.Fadvise(int(fd), from, request-from%request, unix.FADV_WILLNEED)
		}
	})
}

// plan returns the range to read ahead: the window of a read that has neighbors and the next one, each once.
func (d *SeekAhead) plan(p filePosition) (from, to int64) {
	if !d.Slow() {
		return 0, 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reads.add(p)
	near := 0
	for _, r := range d.reads.places {
		if r != p && r.file == p.file && max(r.off-p.off, p.off-r.off) <= seekWindow {
			near++
		}
	}
	if near < neighbors {
		return 0, 0
	}
	next := p.off/seekWindow*seekWindow + seekWindow
	from, to = next, next
	if d.windows.add(filePosition{p.file, next - seekWindow}) {
		from -= seekWindow
	}
	if d.windows.add(filePosition{p.file, next}) {
		to += seekWindow
	}
	return from, to
}
