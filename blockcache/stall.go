package blockcache

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Stall is how a disk fails that gives no error.
type Stall int32

// A directory on a stalled disk is out of service until the disk recovers.
const (
	NoStall Stall = iota
	Slow          // far slower than usual, though it is not busy
	Hung          // it does not answer
)

func (s Stall) String() string { return [...]string{"well", "slow", "hung"}[s] }

// The watch of a disk counts ticks and not time, so a process that was stopped for a while blames no disk.
const (
	ticksToHang  = 20 // that one probe has been under way; see Options.HangAfter
	ticksToSlow  = 15 // in which all probes were slow
	ticksBetween = 2  // from one probe to the next
	probesToHeal = 3  // in a row that were in time

	slowFactor = 20                    // times the usual duration of a probe
	slowFloor  = 50 * time.Millisecond // a faster probe is never slow
	usualMost  = 25 * time.Millisecond // a disk that was slow from the start is not usual
	busyFloor  = 4 << 20               // bytes a second; fewer do not make a disk busy
	busySeeks  = 50                    // requests a second that do: a hard disk seeks 75 to 200 times
)

// diskWatch is what is known of the disk of one directory. A goroutine probes it: see [diskWatcher.watchDisk].
//
// Nothing is dropped for a stall. The directory gets no new files, and reads miss it unless it has the only copy. A slow directory stays
// in use while no other one is well, so that verdict can never make a call fail. Calls that are in the kernel cannot be ended:
// [Cache.NextHang] lets their callers stop waiting.
//
// mu is a leaf.
type diskWatch struct {
	stall   atomic.Int32
	avoided atomic.Bool // it is out of service for a stall

	mu        sync.Mutex
	detail    string
	postponed []func() // until it does not hang any more
}

// diskJudge decides from probes whether a disk stalls. It has no clock and does no I/O.
type diskJudge struct {
	stall   Stall
	usual   time.Duration // of a probe; 0: not known
	last    time.Duration
	peak    int64 // the most bytes a second that the disk was seen to move
	waiting int   // ticks since the probe under way began
	slow    int   // ticks since the last probe that was not slow; 0: that was the last
	good    int   // probes in a row that were in time
}

// tick is called at each tick. probing reports whether a probe is under way.
func (j *diskJudge) tick(probing bool) {
	if probing {
		j.waiting++
	}
	if j.slow > 0 {
		j.slow++
	}
	if j.waiting >= ticksToHang {
		j.stall, j.good = Hung, 0
	}
}

// probed takes the result of a probe. A late one does not count against a disk that makes progress: it has waited in the queue.
func (j *diskJudge) probed(r probeResult) {
	took, rate := r.took, r.rate
	j.waiting, j.last, j.peak = 0, took, max(j.peak, rate)
	late := took > max(slowFloor, slowFactor*j.usual)
	if j.usual == 0 {
		j.usual = min(took, usualMost)
	}
	if late && r.requests < busySeeks && rate < max(busyFloor, j.peak/slowFactor) {
		j.good, j.slow = 0, max(j.slow, 1)
		if j.slow > ticksToSlow || j.stall == Hung && j.slow > 1 {
			j.stall = Slow
		}
		return
	}
	if !late {
		j.usual = min(usualMost, j.usual+(took-j.usual)/16)
	}
	j.good, j.slow = j.good+1, 0
	if j.good >= probesToHeal {
		j.stall = NoStall
	}
}

func (j *diskJudge) detail(tick time.Duration) string {
	switch j.stall {
	case Hung:
		return fmt.Sprintf("a small write got no answer within %v", ticksToHang*tick)
	case Slow:
		return fmt.Sprintf("a small write and read take %v, and usually %v", j.last.Round(time.Millisecond), j.usual.Round(10*time.Microsecond))
	}
	return ""
}

// diskWatcher probes the disks, takes those that stall out of service, and tells callers when one has begun to hang.
type diskWatcher struct {
	*resources
	table *fileTable

	mu   sync.Mutex    // also held while a stall changes
	next chan struct{} // see [Cache.NextHang]; nil: nobody waits
}

// watchDisk probes the disk of a directory until ctx ends or the directory fails. It does not wait for a probe that hangs.
func (dw *diskWatcher) watchDisk(ctx context.Context, d *dir, tick time.Duration) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	due, results := make(chan struct{}, 1), make(chan probeResult, 1)
	defer close(due)
	go probeDisk(d.path, due, results)
	var judge diskJudge
	probing := false
	for idle := ticksBetween; !d.isFailed(); {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			judge.tick(probing)
			idle++
			if !probing && idle >= ticksBetween {
				probing, idle = true, 0
				due <- struct{}{}
			}
		case r := <-results:
			probing = false
			judge.probed(r)
			if r.broken != nil {
				dw.table.failDir(d, r.broken)
			}
		}
		dw.setStall(d, judge.stall, judge.detail(tick))
	}
	dw.setStall(d, NoStall, "")
}

// NextHang returns a channel that is closed when the next disk begins to hang.
func (c *Cache) NextHang() <-chan struct{} {
	c.watcher.mu.Lock()
	defer c.watcher.mu.Unlock()
	if c.watcher.next == nil {
		c.watcher.next = make(chan struct{})
	}
	return c.watcher.next
}

// setStall records the state of a disk, and decides anew which directories are avoided.
func (dw *diskWatcher) setStall(d *dir, stall Stall, detail string) {
	dw.mu.Lock()
	defer dw.mu.Unlock()
	d.watch.mu.Lock()
	was := Stall(d.watch.stall.Swap(int32(stall)))
	d.watch.detail = detail
	var postponed []func()
	if stall != Hung {
		postponed, d.watch.postponed = d.watch.postponed, nil
	}
	d.watch.mu.Unlock()
	// A durable file can go only to a disk, so a slow disk gives way only to another disk.
	others := dw.disks
	if len(others) == 0 || !hasDir(others, d) {
		others = dw.tiers
	}
	d.watch.avoided.Store(stall == Hung || stall == Slow && anyDir(others, (*dir).isWell))
	if len(postponed) > 0 {
		dw.background.Go(func() {
			for _, do := range postponed {
				do()
			}
		})
	}
	switch {
	case stall == was || d.isFailed():
	case stall == NoStall:
		dw.log.Info("the disk of a cache directory has recovered, back in service", "path", d.path)
	default:
		dw.log.Error("the disk of a cache directory stalls, out of service until it recovers", "path", d.path, "state", stall, "reason", detail)
	}
	if stall == Hung && was != Hung && dw.next != nil {
		close(dw.next)
		dw.next = nil
	}
}

func anyDir(tiers []*tier, is func(*dir) bool) bool {
	return slices.ContainsFunc(tiers, func(t *tier) bool { return slices.ContainsFunc(t.dirs, is) })
}

func hasDir(tiers []*tier, d *dir) bool {
	return anyDir(tiers, func(other *dir) bool { return other == d })
}

func (d *dir) stall() Stall  { return Stall(d.watch.stall.Load()) }
func (d *dir) isHung() bool  { return d.stall() == Hung }
func (d *dir) isWell() bool  { return d.stall() == NoStall && !d.isFailed() }
func (d *dir) avoided() bool { return d.watch.avoided.Load() }

// bypassed reports whether reads miss a body because its disk stalls. Those of an only copy wait for the disk.
func (b *body) bypassed() bool {
	return b.dir.avoided() && !b.kept.Load() && (!b.pinned.Load() || b.dir.isHung())
}

// postpone keeps work on a file for when its disk does not hang any more. It reports whether the disk hangs.
func (e *entry) postpone(do func()) bool {
	b := e.body()
	if b == nil {
		return false
	}
	w := &b.dir.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	hung := b.dir.isHung()
	if hung {
		w.postponed = append(w.postponed, do)
	}
	return hung
}

// Fit reports whether any directory of the tiers is in service and does not stall.
func (c *Cache) Fit() bool { return anyDir(c.tiers, (*dir).isWell) }

// WritesHang reports whether durable files have no place to go until a hung disk recovers.
func (c *Cache) WritesHang() bool {
	places := c.disks
	if len(places) == 0 {
		places = c.tiers
	}
	return anyDir(places, (*dir).isHung) && !anyDir(places, func(d *dir) bool { return !d.isHung() && !d.isFailed() })
}

// Hangs reports whether the disk that the file is written to hangs. Any goroutine may call it.
func (w *Writer) Hangs() bool { return w.dir.isHung() }

// DiskBusy returns a function that reports whether the file's disk has been working off a queue since the function's previous call. It reports
// false at first, for a disk that stalls, and for a file system without a block device. It is not safe for concurrent use.
func (f *File) DiskBusy() func() bool { return f.diskBusy(statsOf) }

func (f *File) diskBusy(stats func(device uint64) string) func() bool {
	var meter deviceMeter
	return func() bool {
		b := f.entry.body()
		if b == nil || !b.dir.isWell() {
			return false
		}
		meter.stats = stats(b.dir.marks.device)
		_, requests := meter.progress()
		return requests >= busySeeks
	}
}

// DiskFault is a directory that has failed or stalls.
type DiskFault struct {
	Path   string
	Spool  bool
	Stall  Stall // NoStall: it has failed, and is out of service until the cache is opened again
	Detail string
}

// DiskFaults lists the directories that have failed or stall.
func (c *Cache) DiskFaults() (faults []DiskFault) {
	for _, d := range c.dirs {
		d.watch.mu.Lock()
		f := DiskFault{Path: d.path, Spool: d == c.spool, Stall: d.stall(), Detail: d.watch.detail}
		d.watch.mu.Unlock()
		if u, _ := d.usage(); u.Failed != nil {
			f.Stall, f.Detail = NoStall, u.Failed.Error()
		}
		if f.Detail != "" {
			faults = append(faults, f)
		}
	}
	return faults
}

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
