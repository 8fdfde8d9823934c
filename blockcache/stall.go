package blockcache

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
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

// diskWatch is what is known of the disk of one directory. A goroutine probes it: see [Cache.watchDisk].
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

// watchDisk probes the disk of a directory until ctx ends or the directory fails. It does not wait for a probe that hangs.
func (c *Cache) watchDisk(ctx context.Context, d *dir, tick time.Duration) {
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
				c.failDir(d, r.broken)
			}
		}
		c.setStall(d, judge.stall, judge.detail(tick))
	}
	c.setStall(d, NoStall, "")
}

// hangs tells callers that a disk has begun to hang.
type hangs struct {
	mu   sync.Mutex    // also held while a stall changes
	next chan struct{} // nil: nobody waits
}

// NextHang returns a channel that is closed when the next disk begins to hang.
func (c *Cache) NextHang() <-chan struct{} {
	c.hangs.mu.Lock()
	defer c.hangs.mu.Unlock()
	if c.hangs.next == nil {
		c.hangs.next = make(chan struct{})
	}
	return c.hangs.next
}

// setStall records the state of a disk, and decides anew which directories are avoided.
func (c *Cache) setStall(d *dir, stall Stall, detail string) {
	c.hangs.mu.Lock()
	defer c.hangs.mu.Unlock()
	d.watch.mu.Lock()
	was := Stall(d.watch.stall.Swap(int32(stall)))
	d.watch.detail = detail
	var postponed []func()
	if stall != Hung {
		postponed, d.watch.postponed = d.watch.postponed, nil
	}
	d.watch.mu.Unlock()
	// A durable file can go only to a disk, so a slow disk gives way only to another disk.
	others := c.disks
	if len(others) == 0 || !hasDir(others, d) {
		others = c.tiers
	}
	d.watch.avoided.Store(stall == Hung || stall == Slow && anyDir(others, (*dir).isWell))
	if len(postponed) > 0 {
		c.evictor.Go(func() {
			for _, do := range postponed {
				do()
			}
		})
	}
	switch {
	case stall == was || d.isFailed():
	case stall == NoStall:
		c.log.Info("the disk of a cache directory has recovered, back in service", "path", d.path)
	default:
		c.log.Error("the disk of a cache directory stalls, out of service until it recovers", "path", d.path, "state", stall, "reason", detail)
	}
	if stall == Hung && was != Hung && c.hangs.next != nil {
		close(c.hangs.next)
		c.hangs.next = nil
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
