package blockcache

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// probeResult is what one probe of a disk found.
type probeResult struct {
	took     time.Duration // to write a page and read a chunk
	rate     int64         // bytes a second that the device has moved for anybody since the last probe; 0: not known
	requests int64         // a second that it has completed; 0 if it was mostly idle, so that no queue explains a delay
	broken   error         // the disk gives errors
}

// diskProbe writes and reads a file without a name, past the page cache. Real calls cannot show a stall early: the page cache
// answers them.
type diskProbe struct {
	path   string
	file   *os.File // nil: not made yet
	buf    []byte   // aligned, as O_DIRECT needs it
	errors int      // EIO in a row
	deviceMeter
}

// deviceMeter reads the kernel's counters of a block device, which does not touch the device.
type deviceMeter struct {
	stats                    string // the file with the counters
	moved, completed, active int64
	at                       time.Time
}

func statsOf(device uint64) string {
	return fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device))
}

// probeErrors is how many probes in a row may fail with EIO before the directory counts as failed.
const probeErrors = 3

// probeDisk sends a result for each token, until due is closed.
func probeDisk(path string, due <-chan struct{}, results chan<- probeResult) {
	p := diskProbe{path: path}
	defer p.close()
	for range due {
		results <- p.run()
	}
}

// run reports a probe that cannot be made, as on a full disk, as one that took no time.
func (p *diskProbe) run() (r probeResult) {
	var err error
	if p.file == nil {
		err = p.open()
	}
	if err == nil {
		r.took, err = p.measure()
	}
	if errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EROFS) {
		p.errors++
	} else {
		p.errors = 0
	}
	if p.errors >= probeErrors {
		r.broken = err
	}
	if err != nil {
		p.close()
	}
	r.rate, r.requests = p.progress()
	return r
}

func (p *diskProbe) open() (err error) {
	p.buf, err = unix.Mmap(-1, 0, ChunkSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	p.file, err = os.OpenFile(p.path, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.EISDIR) {
		p.file, err = os.CreateTemp(p.path, "probe")
		if err == nil {
			err = os.Remove(p.file.Name())
		}
	}
	if err != nil {
		return err
	}
	_, _ = unix.FcntlInt(p.file.Fd(), unix.F_SETFL, unix.O_DIRECT) // without it the sync still shows a hang
	if device, err := deviceOf(p.path); err == nil {
		p.stats = statsOf(device)
	}
	_, err = p.file.WriteAt(p.buf, 0)
	return err
}

// measure leaves the sync out of the duration: that waits for the writes of others, too.
func (p *diskProbe) measure() (took time.Duration, err error) {
	began := time.Now()
	if _, err := p.file.WriteAt(p.buf[:pageSize], 0); err != nil {
		return 0, err
	}
	if _, err := p.file.ReadAt(p.buf, 0); err != nil {
		return 0, err
	}
	took = time.Since(began)
	return took, os.NewSyscallError("fdatasync", unix.Fdatasync(int(p.file.Fd())))
}

// progress returns the bytes and the requests a second of the device since the last call.
func (p *deviceMeter) progress() (bytes, requests int64) {
	const sector, reads, sectorsRead, writes, sectorsWritten, activeMs = 512, 0, 2, 4, 6, 9
	text, _ := os.ReadFile(p.stats) // not every file system has a device
	fields := strings.Fields(string(text))
	if len(fields) <= activeMs {
		return 0, 0
	}
	field := func(i int) int64 {
		n, _ := strconv.ParseInt(fields[i], 10, 64)
		return n
	}
	moved, completed, now := (field(sectorsRead)+field(sectorsWritten))*sector, field(reads)+field(writes), time.Now()
	if seconds := now.Sub(p.at).Seconds(); !p.at.IsZero() && seconds > 0 {
		bytes, requests = int64(float64(moved-p.moved)/seconds), int64(float64(completed-p.completed)/seconds)
	}
	if field(activeMs)-p.active < now.Sub(p.at).Milliseconds()/2 {
		requests = 0
	}
	p.moved, p.completed, p.active, p.at = moved, completed, field(activeMs), now
	return bytes, requests
}

func (p *diskProbe) close() {
	if p.file != nil {
		_ = p.file.Close()
	}
	if p.buf != nil {
		_ = unix.Munmap(p.buf)
	}
	p.file, p.buf = nil, nil
}
